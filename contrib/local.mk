# contrib: what is beside the product.
EXTRA_DIST += contrib/bundle contrib/check contrib/check.py contrib/demo contrib/demo.py contrib/packages contrib/release contrib/sbom
EXTRA_DIST += contrib/abi contrib/calls contrib/common.sh contrib/coverage contrib/dev contrib/dev.py contrib/screenshots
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
EXTRA_DIST += contrib/python/README.md contrib/python/pyproject.toml contrib/python/setup.py \
	contrib/python/txcoord/py.typed $(wildcard $(srcdir)/contrib/python/txcoord/*.py)

# The Go package is installed as source, where Debian keeps its own.  The program's build compiles it.
EXTRA_DIST += contrib/go/example_test.go contrib/go/export contrib/go/txgorm contrib/go/txpgx
if HAVE_GO
gopackagedir = $(datadir)/gocode/src/txcoord
dist_gopackage_DATA = contrib/go/go.mod contrib/go/branch.go contrib/go/client.go contrib/go/conn.go \
	contrib/go/db.go contrib/go/errors.go contrib/go/steps.go contrib/go/tx.go
endif

include contrib/java/local.mk
