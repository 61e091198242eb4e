# The client libraries for other languages than C.

# The Python package: installed by pip, not by make.
EXTRA_DIST += clients/python/README.md clients/python/pyproject.toml clients/python/setup.py \
	clients/python/txcoord/py.typed $(wildcard $(srcdir)/clients/python/txcoord/*.py)

# The Go package is installed as source, where Debian keeps its own.  The program's build compiles it.
EXTRA_DIST += clients/go/example_test.go clients/go/export clients/go/txgorm clients/go/txotel clients/go/txpgx \
	clients/go/txcoordtest clients/go/meaning_test.go
if HAVE_GO
gopackagedir = $(datadir)/gocode/src/txcoord
dist_gopackage_DATA = clients/go/go.mod clients/go/begin.go clients/go/branch.go clients/go/client.go \
	clients/go/conn.go clients/go/direct.go clients/go/drivers.go clients/go/errors.go clients/go/floor.go \
	clients/go/gateways.go clients/go/guard.go clients/go/guarded.go clients/go/handle.go clients/go/join.go \
	clients/go/link.go clients/go/local.go clients/go/lost.go clients/go/meaning.go clients/go/outside.go \
	clients/go/plans.go clients/go/pool.go clients/go/poolconn.go clients/go/probe.go clients/go/pulse.go \
	clients/go/quota.go clients/go/request.go clients/go/results.go clients/go/rows.go clients/go/savepoints.go \
	clients/go/scope.go clients/go/session.go clients/go/settings.go clients/go/share.go clients/go/stack.go \
	clients/go/steps.go clients/go/tokens.go clients/go/trace.go clients/go/transport.go clients/go/tx.go \
	clients/go/watch.go clients/go/wrappers.go
gotestpackagedir = $(gopackagedir)/txcoordtest
gotestpackage_DATA = clients/go/txcoordtest/txcoordtest.go
endif

# The package for Node.js: installed by npm, not by make.
EXTRA_DIST += package.json clients/node/README.md clients/node/tsconfig.json \
	clients/node/src

include clients/java/local.mk
