# contrib: what is beside the product.
EXTRA_DIST += contrib/bundle contrib/check contrib/check.py contrib/demo contrib/demo.py contrib/packages contrib/release contrib/sbom
EXTRA_DIST += contrib/abi contrib/propagation contrib/common.sh contrib/coverage contrib/dev contrib/dev.py contrib/screenshots
EXTRA_DIST += contrib/container contrib/debian contrib/helm contrib/requirements.txt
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
