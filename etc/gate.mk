# The unit and the groups of txgate, which has no configuration of its own.
UNITS += etc/txgate.service.in
SYSUSERS += etc/txgate.sysusers
if HAVE_MICROHTTPD
systemdsystemunit_DATA += etc/txgate.service
endif

etc/txgate.service: $(srcdir)/etc/txgate.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|@sbindir[@]|$(sbindir)|g' $(srcdir)/etc/txgate.service.in > $@
