# The client libraries for other languages than C.

# The Python package: installed by pip, not by make.
EXTRA_DIST += clients/python/README.md clients/python/pyproject.toml clients/python/setup.py \
	clients/python/txcoord/py.typed $(wildcard $(srcdir)/clients/python/txcoord/*.py)

# The Go package is installed as source, where Debian keeps its own.  The program's build compiles it.
EXTRA_DIST += clients/go/example_test.go clients/go/export clients/go/txgorm clients/go/txotel clients/go/txpgx \
	clients/go/txcoordtest
if HAVE_GO
gopackagedir = $(datadir)/gocode/src/txcoord
dist_gopackage_DATA = clients/go/go.mod clients/go/branch.go clients/go/client.go clients/go/conn.go \
	clients/go/errors.go clients/go/guard.go clients/go/guarded.go clients/go/join.go clients/go/outside.go \
	clients/go/pgtext.go clients/go/pool.go clients/go/poolconn.go clients/go/rows.go clients/go/savepoints.go \
	clients/go/link.go clients/go/quota.go clients/go/scope.go clients/go/share.go clients/go/steps.go \
	clients/go/trace.go clients/go/transport.go clients/go/tx.go clients/go/wrappers.go \
	clients/go/drivers.go clients/go/gateways.go clients/go/plans.go clients/go/request.go clients/go/session.go \
	clients/go/watch.go
gotestpackagedir = $(gopackagedir)/txcoordtest
gotestpackage_DATA = clients/go/txcoordtest/txcoordtest.go
endif

# The package for Node.js: installed by npm, not by make.
EXTRA_DIST += package.json clients/node/README.md clients/node/tsconfig.json \
	clients/node/src

include clients/java/local.mk
