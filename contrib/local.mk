# contrib: what is beside the product.
EXTRA_DIST += contrib/bundle contrib/check contrib/demo contrib/demo.py contrib/packages contrib/release contrib/sbom
EXTRA_DIST += contrib/abi contrib/common.sh contrib/dev contrib/dev.py contrib/screenshots
EXTRA_DIST += contrib/container contrib/debian contrib/helm
# Completion in shells.  bash looks for a file with the name of the program.
EXTRA_DIST += contrib/completion/txcoord.bash contrib/completion/txcoord.zsh
bashcompletiondir = $(datadir)/bash-completion/completions
zshcompletiondir = $(datadir)/zsh/site-functions
bashcompletion_DATA = contrib/completion/txctl contrib/completion/txsql contrib/completion/txcoord \
	contrib/completion/txagent contrib/completion/txgate
zshcompletion_DATA = contrib/completion/_txcoord
CLEANFILES += $(bashcompletion_DATA) $(zshcompletion_DATA)
$(bashcompletion_DATA): contrib/completion/txcoord.bash
	$(AM_V_GEN)$(MKDIR_P) $(@D) && cat $(srcdir)/contrib/completion/txcoord.bash >$@
$(zshcompletion_DATA): contrib/completion/txcoord.zsh
	$(AM_V_GEN)$(MKDIR_P) $(@D) && cat $(srcdir)/contrib/completion/txcoord.zsh >$@
# For the metrics of txgate.
monitoringdir = $(docdir)/monitoring
dist_monitoring_DATA = contrib/monitoring/alerts.yml contrib/monitoring/dashboard.json
# The Python package: installed by pip, not by make.
EXTRA_DIST += contrib/python/README.md contrib/python/pyproject.toml contrib/python/txcoord/__init__.py \
	contrib/python/txcoord/aio.py contrib/python/txcoord/aio_enlist.py contrib/python/txcoord/block.py \
	contrib/python/txcoord/drivers.py \
	contrib/python/txcoord/refusals.py contrib/python/txcoord/psycopg2.py contrib/python/txcoord/snapshot.py \
	contrib/python/txcoord/client.py contrib/python/txcoord/codes.py contrib/python/txcoord/django.py contrib/python/txcoord/enlist.py \
	contrib/python/txcoord/errors.py contrib/python/txcoord/native.py contrib/python/txcoord/parameters.py contrib/python/txcoord/py.typed contrib/python/txcoord/result.py \
	contrib/python/txcoord/saga.py contrib/python/txcoord/sqlalchemy.py contrib/python/txcoord/transaction.py \
	contrib/python/txcoord/names.py contrib/python/txcoord/statement.py contrib/python/txcoord/uninterrupted.py

# The Go package is installed as source, where Debian keeps its own.  The program's build compiles it.
EXTRA_DIST += contrib/go/example_test.go
if HAVE_GO
gopackagedir = $(datadir)/gocode/src/txcoord
dist_gopackage_DATA = contrib/go/go.mod contrib/go/branch.go contrib/go/client.go contrib/go/conn.go \
	contrib/go/errors.go contrib/go/steps.go contrib/go/tx.go
endif

include contrib/java/local.mk
