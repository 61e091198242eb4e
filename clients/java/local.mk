# Maven builds the jars for applications (pom.xml).  These rules need no network, and build one more jar, which the agent
# loads.  Distributions have only the API javax.transaction, so this jar also serves programs from before Jakarta.
EXTRA_DIST += clients/java/pom.xml $(foreach module,txcoord txcoord-junit txcoord-spring-boot-starter, \
	clients/java/$(module)/pom.xml clients/java/$(module)/src)

if HAVE_JAVA
java_DATA = clients/java/txcoord.jar
CLEANFILES += $(java_DATA)
java_package = $(srcdir)/clients/java/txcoord/src/main/java/txcoord
java_files = $(sort $(wildcard $(java_package)/*.java))
java_options = --release 25 -cp '$(JAVA_JARS)'
# The tools run for a second or two, so the optimizing compiler of their JVM would only cost time.
java_quick = -XX:TieredStopAtLevel=1 -XX:+UseSerialGC

# The directory is a prerequisite, because its time changes when a file is removed.
clients/java/txcoord.jar: $(java_files) $(java_package)
	$(AM_V_GEN)rm -rf $@.classes && $(MKDIR_P) $@.classes && \
	for file in $(notdir $(java_files)); do \
		$(SED) '/^import /s/ jakarta\./ javax./' $(java_package)/$$file >$@.classes/$$file || exit; \
	done && \
	'$(JAVA_HOME)/bin/javac' $(java_quick:%=-J%) $(java_options) -g -Xlint:all,-path -Xdoclint:all,-missing \
		$(filter -Werror,$(TXC_CFLAGS)) -d $@.classes $@.classes/*.java && \
	'$(JAVA_HOME)/bin/jar' --create --file $@ -C $@.classes txcoord; \
	status=$$?; rm -rf $@.classes; exit $$status
endif
