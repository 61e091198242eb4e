# The client libraries for other languages than C.

# The Python package: installed by pip, not by make.
EXTRA_DIST += clients/python/README.md clients/python/pyproject.toml clients/python/setup.py \
	clients/python/txcoord/py.typed $(wildcard $(srcdir)/clients/python/txcoord/*.py)

# The Go package is installed as source, where Debian keeps its own.  The program's build compiles it.
EXTRA_DIST += clients/go
if HAVE_GO
gopackagedir = $(datadir)/gocode/src/txcoord
gopackage_DATA = clients/go/go.mod $(filter-out %_test.go,$(wildcard $(srcdir)/clients/go/*.go))
gotestpackagedir = $(gopackagedir)/txcoordtest
gotestpackage_DATA = clients/go/txcoordtest/programs.go clients/go/txcoordtest/txcoordtest.go
endif

# The package for Node.js: installed by npm, not by make.
EXTRA_DIST += package.json clients/node/README.md clients/node/tsconfig.json \
	clients/node/src

include clients/java/local.mk
