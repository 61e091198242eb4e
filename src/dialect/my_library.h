/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_library.h - tests whether the program and txcoord use the same client library.
 *
 * The libraries of MariaDB and MySQL have the same functions, but another struct MYSQL.  A process can load
 * both, and a handle of one then crashes the other.
 */
#ifndef DIALECT_MY_LIBRARY_H
#define DIALECT_MY_LIBRARY_H

#include <dlfcn.h>

#include <mysql.h>

#ifdef MARIADB_PACKAGE_VERSION
#define MY_LIBRARY_NAME "MariaDB's libmariadb"
#else
#define MY_LIBRARY_NAME "MySQL's libmysqlclient " MYSQL_SERVER_VERSION
#endif

#define MY_LIBRARY_MISMATCH                                                                                  \
    "the program uses another client library than txcoord: link the program with " MY_LIBRARY_NAME           \
    ", or configure txcoord with MYSQL_CFLAGS and MYSQL_LIBS"

/* The program gets the first definition of a function that the dynamic linker finds.  A program that is
 * linked statically has none there, and can have only one library. */
static inline bool my_library_matches (void)
{
    unsigned long (*programs_version) (void);
    *(void **) &programs_version = dlsym (RTLD_DEFAULT, "mysql_get_client_version");
    if (!programs_version)
        return true;

    /* Our own call can reach the program's library, too.  So the headers must also fit. */
    enum { MAJOR = 10000 };
    unsigned long version = programs_version();
#ifdef MARIADB_PACKAGE_VERSION
    bool fits_headers =
        version / MAJOR == MARIADB_PACKAGE_VERSION_ID / MAJOR || version / MAJOR == MYSQL_VERSION_ID / MAJOR;
#else
    bool fits_headers = version / MAJOR == MYSQL_VERSION_ID / MAJOR;
#endif
    return fits_headers && version == mysql_get_client_version();
}

#endif
