AC_PREREQ([2.71])
AC_INIT([txcoord], [0.8.0], [], [txcoord])
AC_CONFIG_SRCDIR([src/core/coordinator/replica.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIR([m4])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects dist-xz no-dist-gzip tar-ustar -Wall -Wno-portability])
AM_SILENT_RULES([yes])

# The packages for Debian 12 are built with its own programs, and its GCC does not know C23.
AS_IF([test -z "$CC" && ! gcc -std=c23 -E -xc /dev/null >/dev/null 2>&1], [AC_CHECK_PROG([CC], [clang-19], [clang-19])])
AC_USE_SYSTEM_EXTENSIONS
AC_PROG_CC
AC_PROG_INSTALL
AC_PROG_LN_S
AC_PROG_MKDIR_P
AM_PROG_AR
AC_FUNC_STRERROR_R
# With the older DT_RPATH, LD_LIBRARY_PATH would not count, and libtool would link each program again when it first runs.
AX_APPEND_LINK_FLAGS([-Wl,--enable-new-dtags])
LT_INIT([disable-static dlopen])
PKG_PROG_PKG_CONFIG

# --- compiler ----------------------------------------------------------------
AC_DEFUN([TXC_CFLAG], [
    AX_CHECK_COMPILE_FLAG([$1], [TXC_CFLAGS="$TXC_CFLAGS $1"], [], [-Werror])])
AX_CHECK_COMPILE_FLAG([-std=c23], [TXC_CFLAGS="-std=c23"],
    [AC_MSG_ERROR([txcoord is written in C23: set CC to GCC 16, or to another compiler that takes -std=c23])])
TXC_CFLAG([-Wall])
TXC_CFLAG([-Wextra])
TXC_CFLAG([-Wconversion])
TXC_CFLAG([-Wshadow])
TXC_CFLAG([-Wstrict-prototypes])
TXC_CFLAG([-Wmissing-prototypes])
TXC_CFLAG([-Wwrite-strings])
TXC_CFLAG([-fvisibility=hidden])
TXC_CFLAG([-fno-strict-aliasing])

AC_ARG_ENABLE([werror], [AS_HELP_STRING([--enable-werror], [treat warnings as errors])], [], [enable_werror=no])
AS_IF([test "x$enable_werror" = xyes], [TXC_CFLAGS="$TXC_CFLAGS -Werror"])

AC_ARG_ENABLE([sanitizer],
    [AS_HELP_STRING([--enable-sanitizer=LIST], [build with sanitizers: address,undefined or thread])],
    [], [enable_sanitizer=no])
AS_IF([test "x$enable_sanitizer" != xno], [
    AS_IF([test "x$enable_sanitizer" = xyes], [enable_sanitizer=address,undefined])
    TXC_CFLAGS="$TXC_CFLAGS -fsanitize=$enable_sanitizer -fno-omit-frame-pointer -fno-sanitize-recover=all"
    TXC_LDFLAGS="-fsanitize=$enable_sanitizer"])
AC_SUBST([TXC_CFLAGS])
AC_SUBST([TXC_LDFLAGS])
AM_CONDITIONAL([SANITIZED], [test "x$enable_sanitizer" != xno])

# --- hardening ---------------------------------------------------------------
# The user's CFLAGS and LDFLAGS come later in each command, so a distribution's own choice wins.
AC_ARG_ENABLE([hardening],
    [AS_HELP_STRING([--disable-hardening], [add no stack protector, _FORTIFY_SOURCE, RELRO, PIE and similar flags])],
    [], [enable_hardening=yes])
AS_IF([test "x$enable_hardening" != xno], [
    # These probes link, because a stack protector needs support from the C library.
    AX_APPEND_LINK_FLAGS([-fstack-protector-strong -fstack-clash-protection -fcf-protection],
        [HARDENING_CFLAGS], [-Werror])
    AX_APPEND_LINK_FLAGS([-Wl,-z,relro -Wl,-z,now], [HARDENING_LDFLAGS], [-Werror])
    # libtool gives these two flags only to programs, not to libraries and plugins.
    AX_CHECK_LINK_FLAG([-fPIE -pie],
        [HARDENING_CFLAGS="$HARDENING_CFLAGS -fPIE"; HARDENING_LDFLAGS="$HARDENING_LDFLAGS -pie"], [], [-Werror])
    # The checked functions of _FORTIFY_SOURCE would bypass those of a sanitizer.
    AC_MSG_CHECKING([whether to define _FORTIFY_SOURCE])
    AS_CASE(["$CC $TXC_CFLAGS $CFLAGS"], [*-fsanitize=*], [AC_MSG_RESULT([no, because of a sanitizer])],
        [AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
            #if defined _FORTIFY_SOURCE || !defined __OPTIMIZE__
            #error
            #endif
            int unused;]])],
            [AC_MSG_RESULT([yes]); HARDENING_CFLAGS="$HARDENING_CFLAGS -D_FORTIFY_SOURCE=2"],
            [AC_MSG_RESULT([no, it is defined already or the compiler does not optimize])])])])
AC_SUBST([HARDENING_CFLAGS])
AC_SUBST([HARDENING_LDFLAGS])

# --- libraries -----------------------------------------------------------------
# All missing packages are collected, so that one run names them all.
required=
optional=
dnl TXC_MISSING(required|optional, WHAT, DEBIAN-PACKAGE)
AC_DEFUN([TXC_MISSING], [AS_VAR_APPEND([$1], ["
    $2 (Debian: $3)"])])
dnl TXC_REQUIRE(PREFIX, MODULE, DEBIAN-PACKAGE)
AC_DEFUN([TXC_REQUIRE], [PKG_CHECK_MODULES([$1], [$2], [], [TXC_MISSING([required], [$2], [$3])])])
dnl TXC_OPTIONAL(PREFIX, MODULE, DEBIAN-PACKAGE, VARIABLE, PURPOSE) sets VARIABLE to "no" if the module is missing.
AC_DEFUN([TXC_OPTIONAL], [PKG_CHECK_MODULES([$1], [$2], [], [$4=no; TXC_MISSING([optional], [$5 needs $2], [$3])])])

AC_SEARCH_LIBS([pthread_create], [pthread], [], [AC_MSG_ERROR([POSIX threads are required])])
AC_SEARCH_LIBS([dlopen], [dl])
AS_IF([test -z "$PKG_CONFIG"], [TXC_MISSING([required], [pkg-config], [pkg-config])])
TXC_REQUIRE([ZMQ], [libzmq >= 4.3], [libzmq3-dev])
TXC_REQUIRE([CZMQ], [libczmq >= 4.2], [libczmq-dev])
TXC_REQUIRE([SODIUM], [libsodium], [libsodium-dev])
TXC_REQUIRE([PROTOBUF_C], [libprotobuf-c >= 1.3], [libprotobuf-c-dev])
TXC_REQUIRE([JANSSON], [jansson >= 2.13], [libjansson-dev])
TXC_REQUIRE([GNUTLS], [gnutls >= 3.6], [libgnutls28-dev])
TXC_REQUIRE([LIBEDIT], [libedit], [libedit-dev])
AC_PATH_PROG([PROTOC_C], [protoc-c])
AS_IF([test -z "$PROTOC_C"], [TXC_MISSING([required], [protoc-c], [protobuf-c-compiler])])

have_libpq=yes have_mysql=yes have_curl=yes have_microhttpd=yes have_cmocka=yes
TXC_OPTIONAL([LIBPQ], [libpq >= 14], [libpq-dev], [have_libpq], [PostgreSQL])
TXC_OPTIONAL([OPENSSL], [libssl], [libssl-dev], [have_libpq], [PostgreSQL])
MYSQL_PC=libmariadb
PKG_CHECK_EXISTS([libmariadb], [], [PKG_CHECK_EXISTS([mysqlclient], [MYSQL_PC=mysqlclient])])
AC_SUBST([MYSQL_PC])
TXC_OPTIONAL([MYSQL], [$MYSQL_PC], [libmariadb-dev], [have_mysql], [MariaDB or MySQL])
TXC_OPTIONAL([CRYPTO], [libcrypto], [libssl-dev], [have_mysql], [MariaDB or MySQL])
TXC_OPTIONAL([CURL], [libcurl >= 7.61], [libcurl4-openssl-dev], [have_curl], [the plugin http])
TXC_OPTIONAL([MICROHTTPD], [libmicrohttpd >= 0.9.75 gnutls], [libmicrohttpd-dev], [have_microhttpd], [txgate])
TXC_OPTIONAL([CMOCKA], [cmocka >= 1.1], [libcmocka-dev], [have_cmocka], [make check])
AM_CONDITIONAL([HAVE_LIBPQ], [test $have_libpq = yes])
AM_CONDITIONAL([HAVE_PGSQL], [test $have_libpq = yes])
AM_CONDITIONAL([HAVE_MYSQL], [test $have_mysql = yes])
AM_CONDITIONAL([HAVE_CURL], [test $have_curl = yes])
AM_CONDITIONAL([HAVE_MICROHTTPD], [test $have_microhttpd = yes])
AM_CONDITIONAL([HAVE_CMOCKA], [test $have_cmocka = yes])

AS_IF([test -n "$required"], [AC_MSG_ERROR([txcoord cannot be built without:$required${optional:+
These are missing, too:$optional}
On Debian and Ubuntu, "contrib/packages build" installs what the build needs.])])

# --- Java ---------------------------------------------------------------------
AC_ARG_WITH([java],
    [AS_HELP_STRING([--without-java], [build nothing for Java (default: build it if a JDK and the jars are there)])],
    [], [with_java=check])
AC_ARG_VAR([JAVA_HOME], [the directory of a JDK, version 25 or later (default: that of javac)])
AC_ARG_VAR([JAVA_JARS], [the jars of the javax.transaction API and of pgjdbc, separated by colons])
have_java=no
AS_IF([test "x$with_java" != xno], [
    AC_MSG_CHECKING([for a JDK and the jars])
    AS_IF([test -z "$JAVA_HOME" && javac=$(command -v javac)],
        [JAVA_HOME=$(dirname "$(dirname "$(readlink -f "$javac")")")])
    : "${JAVA_JARS:=/usr/share/java/geronimo-jta-1.2-spec.jar:/usr/share/java/postgresql.jar}"
    echo 'class conftest { javax.transaction.Status a; org.postgresql.Driver b; }' >conftest.java
    AS_IF([test -r "$JAVA_HOME/include/jni.h" &&
        "$JAVA_HOME/bin/javac" --release 25 -cp "$JAVA_JARS" conftest.java >&AS_MESSAGE_LOG_FD 2>&1], [have_java=yes])
    rm -f conftest.java conftest.class
    AC_MSG_RESULT([$have_java])
    AS_IF([test "x$with_java$have_java" = xyesno],
        [AC_MSG_ERROR([Java needs JDK 25 and two jars: run "contrib/packages java", or set JAVA_HOME and JAVA_JARS])])])
AM_CONDITIONAL([HAVE_JAVA], [test $have_java = yes])
AC_SUBST([javadir], ['${datadir}/java'])

# --- Go -----------------------------------------------------------------------
AC_ARG_WITH([go],
    [AS_HELP_STRING([--without-go], [do not install the Go package (default: install it if Go is there)])],
    [], [AC_CHECK_PROG([with_go], [go], [yes], [no])])
AM_CONDITIONAL([HAVE_GO], [test "x$with_go" != xno])

# --- tests ---------------------------------------------------------------------
AC_ARG_VAR([PYTHON], [Python 3.15 or later, with the libraries of the tests (default: python3)])
AC_PATH_PROG([PYTHON], [python3], [python3])

# --- documentation ---------------------------------------------------------------
AC_CHECK_PROG([DOXYGEN], [doxygen], [doxygen])
AS_IF([test -n "$DOXYGEN"], [have_doxygen=yes], [have_doxygen=no])

# --- folders ---------------------------------------------------------------------
AC_ARG_WITH([systemdsystemunitdir],
    [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [folder for systemd units])],
    [], [with_systemdsystemunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])
AC_SUBST([plugindir], ['${libdir}/txcoord/plugins'])
# Outside of /usr, a user's program needs a run path to find the libraries.
AS_IF([test "x$prefix" != x/usr], [PC_RPATH='-Wl,-rpath,${libdir}'])
AC_SUBST([PC_RPATH])

AC_CONFIG_FILES([Makefile src/libtxcoord/libtxcoord.pc src/libtxcoord/libtxcoord-xa.pc src/libtxcoord/libtxcoord-pg.pc
    src/libtxcoord/libtxcoord-mysql.pc src/libtxcoord-tx/libtxcoord-tx.pc
    src/libtxcoord-tx/libtxcoord-tx-pg.pc src/libtxcoord-tx/libtxcoord-tx-mysql.pc])
AC_OUTPUT

AC_MSG_NOTICE([
    txcoord $PACKAGE_VERSION
      plugin pgsql   $have_libpq   (libpq)
      plugin mysql   $have_mysql
      plugin http    $have_curl   (libcurl)
      txgate         $have_microhttpd   (libmicrohttpd)
      Java           $have_java   (JDK 25, the JTA API, pgjdbc)
      Go             $with_go   (go)
      unit tests     $have_cmocka   (cmocka)
      API reference  $have_doxygen   (make doc; doxygen)
      sanitizer      $enable_sanitizer
      hardening      $enable_hardening
])
AS_IF([test -n "$optional"], [AC_MSG_WARN([some parts are left out:$optional])])
