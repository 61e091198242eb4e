/* SPDX-License-Identifier: Apache-2.0 */
/*
 * welcome.c - tells the user what to do next.
 */
#include "config.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "os/program.h"
#include "txcoord-dev/dev.h"

/* The example leaves out the databases of earlier starts, unless there are no others. */
static bool s_is_in_example (const instance_t *self, size_t i)
{
    return i < self->n_databases && (self->databases[i].url || !self->databases[0].url);
}

/* Returns a path as a word for the shell.  Below the current directory, it is relative. */
static const char *s_word_for (const char *path)
{
    const char *here = text_keep (getcwd (NULL, 0));
    bool is_below = here && strncmp (path, here, strlen (here)) == 0 && path[strlen (here)] == '/';
    return text_for_shell (is_below ? path + strlen (here) + 1 : path);
}

/* Returns the word for a file of this installation, or NULL if there is no such file. */
static const char *s_installed (const char *name)
{
    const char *path = text_keep (program_neighbour (text_of ("../%s", name)));
    return path ? s_word_for (path) : NULL;
}

static const char *s_example (const char *name)
{
    const char *path = s_installed (text_of ("examples/%s", name));
    if (!path)
        path = s_installed (text_of ("share/doc/txcoord/doc/examples/%s", name));
    return path ? path : text_of ("doc/examples/%s", name);
}

static const char *s_compiler_flags (void)
{
    const char *file = s_installed ("lib/pkgconfig/libtxcoord.pc");
    return text_of ("$(pkg-config --cflags --libs %s)", file ? file : "libtxcoord");
}

/* contrib/dev puts the Python package beside the programs, and names the Python that has the drivers. */
static bool s_has_python_package (void)
{
    return s_installed ("python/txcoord") != NULL;
}

static const char *s_python (void)
{
    const char *python = getenv ("PYTHON") ? s_word_for (getenv ("PYTHON")) : "python3";
    return s_has_python_package() ? text_of ("PYTHONPATH=%s %s", s_installed ("python"), python) : python;
}

/* Returns the end of the command for pip.  Only a release has a wheel, in its directory python. */
static const char *s_python_package (void)
{
    glob_t wheels = {0};
    char *directory = program_neighbour ("../python");
    bool has_wheel = directory && glob (text_of ("%s/txcoord-*.whl", directory), 0, NULL, &wheels) == 0;
    const char *package = has_wheel ? text_for_shell (text_of ("%s", wheels.gl_pathv[0]))
                                    : "   # and txcoord: see doc/guide/python.md";
    globfree (&wheels);
    free (directory);
    return package;
}

/* Returns the packages of PyPI that contain a driver.  PyMySQL needs the package cryptography for the default
 * authentication of MySQL. */
static const char *s_driver_packages (const char *driver)
{
    if (strcmp (driver, "psycopg2") == 0)
        return "psycopg2-binary";
    if (strcmp (driver, "mysqldb") == 0)
        return "mysqlclient";
    if (strcmp (driver, "pymysql") == 0)
        return "pymysql cryptography";
    return driver;
}

static void s_print_packages (const instance_t *self)
{
    const char *packages = "sqlalchemy";
    for (size_t i = 0; s_is_in_example (self, i); i++) {
        const char *package = s_driver_packages (strchr (self->databases[i].driver, '+') + 1);
        if (!strstr (text_of ("%s ", packages), text_of (" %s ", package)))
            packages = text_of ("%s %s", packages, package);
    }
    printf ("  Python     pip install %s %s\n\n", packages, s_python_package());
}

static void s_print_databases (const instance_t *self)
{
    for (size_t i = 0; i < self->n_databases; i++) {
        const database_t *database = &self->databases[i];
        printf ("  %-9s  %s: %s\n", i == 0 ? "Databases" : "", database->name, database_describe (database));
        if (!s_is_in_example (self, i))
            printf ("               (from an earlier start; to forget it, delete %s/databases/%s.json)\n",
                    text_for_terminal (self->shown), database->name);
    }
}

/* Python's prompt needs the empty line that ends the block. */
static void s_print_example (const instance_t *self)
{
    printf ("Paste this into Python. It runs one transaction in all databases:\n\n"
            "import txcoord\n"
            "from pathlib import Path\n"
            "from sqlalchemy import create_engine, text\n"
            "from txcoord.sqlalchemy import GlobalSession\n"
            "urls = Path(%s)\n"
            "names = {create_engine((urls / f\"{name}.url\").read_text()): name for name in [",
            text_for_python (directory_path (self, "databases")));
    for (size_t i = 0; s_is_in_example (self, i); i++)
        printf ("%s\"%s\"", i ? ", " : "", self->databases[i].name);

    printf (
        "]}\n"
        "with txcoord.Client(%s) as client, GlobalSession(engines=names, client=client) as session:\n"
        "    with session.begin():\n"
        "        for engine, name in names.items():\n"
        "            rows = session.execute(text(\"SELECT version()\"), bind_arguments={\"bind\": engine})\n"
        "            print(name, rows.scalar())\n"
        "    print(\"committed\")\n\n",
        text_for_python (self->endpoint));
}

/* With only one database, the examples move the money from its account to the same account. */
static void s_print_tutorial (const instance_t *self)
{
    const char *from = self->databases[0].name, *to = self->databases[s_is_in_example (self, 1) ? 1 : 0].name;
    const char *directory = text_for_shell (self->shown);
    const char *option = strcmp (directory, ".txcoord") == 0 ? "" : text_of (" --directory %s", directory);
    printf ("Move 100 from %s to %s. In another terminal, in this directory, with C:\n\n"
            "  cc %s %s -o tutorial\n"
            "  ./tutorial \"$(cat %s/endpoint)\" %s %s\n\n",
            from, to, s_example ("tutorial.c"), s_compiler_flags(), directory, from, to);
    printf ("or with Python:\n\n  %s %s %s %s%s\n\n", s_python(), s_example ("tutorial.py"), from, to,
            option);
}

void welcome_print (const instance_t *self, bool is_healthy)
{
    printf ("\n%s\n\n",
            is_healthy ? "txcoord is ready." : "txcoord runs, but a check has failed: see above.");
    s_print_databases (self);
    printf ("  Endpoint   %s\n", text_for_terminal (self->endpoint));
    if (self->port)
        printf ("  Console    %s\n"
                "             (the link is a secret; to see it again: cat %s)\n"
                "  HTTP API   http://127.0.0.1:%u/v1 with the header 'Authorization: Bearer %s'\n",
                self->console, text_for_shell (text_of ("%s/console.url", self->shown)), self->port,
                self->key.secret_key);
    else
        puts ("  Console    none, because txgate is not installed (Debian: txcoord-gate)");

    const char *txsql = s_installed ("bin/txsql"), *txctl = s_installed ("bin/txctl");
    printf ("  Tools      export TXCOORD=%s    # then %s, or %s status\n", text_for_shell (self->endpoint),
            txsql ? txsql : "txsql", txctl ? txctl : "txctl");
    printf ("  C          cc program.c %s\n", s_compiler_flags());
    if (s_has_python_package())
        printf ("  Python     %s program.py\n\n", s_python());
    else
        s_print_packages (self);

    if (self->tutorial)
        s_print_tutorial (self);
    else
        s_print_example (self);
    printf ("The state and the logs are in %s. Press Ctrl-C to stop.\n", text_for_terminal (self->shown));
}

void welcome_print_variables (const instance_t *self)
{
    if (self->port)
        printf ("TXGATE=http://127.0.0.1:%u\nTXGATE_KEY=%s\nTXGATE_CONSOLE=%s\n", self->port,
                self->key.secret_key, self->console);
    printf ("TXCOORD=%s\n", self->endpoint);
}

void welcome_without_databases (void)
{
    dev_say (
        "give the URL of each database, with an account that may create accounts:\n"
        "\n"
        "  txcoord dev postgresql://postgres:secret@127.0.0.1/shop mysql://root:secret@127.0.0.1/billing\n"
        "\n"
        "If you have no databases at hand, these two containers match that command (podman works, too):\n"
        "\n"
        "  docker run -d -p 127.0.0.1:5432:5432 -e POSTGRES_PASSWORD=secret -e POSTGRES_DB=shop \\\n"
        "      postgres:17 -c max_prepared_transactions=100\n"
        "  docker run -d -p 127.0.0.1:3306:3306 -e MARIADB_ROOT_PASSWORD=secret -e MARIADB_DATABASE=billing "
        "\\\n"
        "      mariadb:10.11\n"
        "\n"
        "In txcoord's source tree, this command runs txcoord on two temporary databases:\n"
        "\n"
        "  contrib/dev\n"
        "\n"
        "txcoord dev --help has the options.");
}
