# SPDX-License-Identifier: Apache-2.0
"""Java in the tests: the libraries, the compiler, JUnit, programs that answer lines, and databases for JDBC."""
import contextlib
import fcntl
import fnmatch
import hashlib
import itertools
import os
import select
import subprocess
import unittest.mock
from pathlib import Path

from cluster import Cluster
from databases import free_port
from ecosystem import mvn
from enlisted import accounts
from paths import TOP
from processes import Failure
from programs import downloads

# A test's JVM lives for seconds, so the optimizing compiler and a parallel collector would only cost time.
QUICK = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto"]
NATIVE_ACCESS = "--enable-native-access=ALL-UNNAMED"
TESTS = f"{TOP}/tests/system/clients/java"
SOURCES = Path(TOP, "clients/java/txcoord/src/main/java/txcoord")
POM = Path(TOP, "tests/lib/jars/pom.xml")

JTA = "jakarta.transaction-api"
JDBC = ["postgresql", "mariadb-java-client", "HikariCP", "slf4j-*"]
POOLS = ["commons-*", "tomcat-*"]
JUNIT = ["junit-*"]
SPRING = ["spring-*", "commons-logging", "jspecify", "micrometer-*"]
JPA = ["eclipselink", "jakarta.persistence-api", "jakarta.xml.bind-api", "asm*"]


def made_once(sources, make):
    """Returns a directory that `make` has filled for this content of the files.  Workers and runs share it."""
    digest = hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()[:16]
    directory = downloads() / f"java-{digest}"
    with open(f"{directory}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "done").exists():
            directory.mkdir(exist_ok=True)
            make(directory)
            (directory / "done").touch()
    return directory


def jars(*patterns):
    """The paths of those libraries of POM whose artifact has such a name."""
    listed = made_once([POM], lambda directory: mvn(
        POM.parent, "dependency:build-classpath", f"-Dmdep.outputFile={directory}/path")) / "path"
    by_name = {Path(path).parents[1].name: path for path in listed.read_text().split(":")}
    if unknown := [pattern for pattern in patterns if not fnmatch.filter(by_name, pattern)]:
        raise Failure(f"{POM} lacks {unknown}")
    return [by_name[name] for pattern in patterns for name in fnmatch.filter(by_name, pattern)]


def library():
    """The class path of txcoord's library, as Maven builds it for jakarta.transaction."""
    sources, needed = sorted(SOURCES.glob("*.java")), jars(JTA, "postgresql")
    classes = made_once([POM, *sources], lambda directory: _compile(directory, sources, needed))
    return [str(classes), *jars(JTA)]


def library_of_make():
    """The class path of the same library for javax.transaction."""
    return [built(), "/usr/share/java/geronimo-jta-1.2-spec.jar"]


def built():
    """The path of the jar that make has built, which is for javax.transaction."""
    path = os.path.abspath(f"{os.environ.get('TXC_BUILD', '.')}/clients/java/txcoord.jar")
    if not os.path.exists(path):
        raise Failure(f'{path} is missing: run "contrib/packages java", configure again, and run make')
    return path


def tool(name):
    """A program of the JDK that configure chooses by default."""
    return f"{os.environ['JAVA_HOME']}/bin/{name}" if os.environ.get("JAVA_HOME") else name


def _compile(directory, sources, path, *options):
    subprocess.run([tool("javac"), *(f"-J{option}" for option in QUICK), "-parameters", "-g", "--release=25",
                    "-Xlint:all,-path,-classfile", "-Werror", "-cp", ":".join(path), *options, "-d", directory,
                    *sources], check=True)


def javac(directory, sources, *libraries, txcoord=library):
    """Compiles these files, and the classes of TESTS that they use, against txcoord and the jars with these names.
    Returns the class path that runs them, as a list."""
    path = [*txcoord(), *jars(*libraries)]
    _compile(directory, sources, path, "-sourcepath", TESTS)
    return [str(directory), *path]


def java(path, *arguments, properties=None, options=QUICK):
    """The command that runs a class."""
    defined = [f"-D{name}={value}" for name, value in (properties or {}).items()]
    return [tool("java"), NATIVE_ACCESS, *options, "-cp", ":".join(path), *defined, *arguments]


def junit(path, classes, properties):
    """Runs the tests of these classes of the package txcoord in one JVM."""
    subprocess.run(java(path, "org.junit.platform.console.ConsoleLauncher", "execute", "--disable-banner",
                        "--disable-ansi-colors", "--fail-if-no-tests",
                        *(f"--select-class=txcoord.{name}" for name in classes), properties=properties),
                   check=True)


def purse(cluster, name):
    """Makes the directory of a Purse.java, and returns the section of its agent."""
    os.mkdir(cluster.path(name))
    return f"""    {name}
        plugin = xa
        switch = "{cluster.build}/tests/lib/.libs/txc_file_xa.so"
        symbol = file_xa
        open_info = "{cluster.path(name)}"
"""


class Jvm:
    """A program that prints "ready", and then answers each line with one line.  It ends with the cluster."""

    numbers = itertools.count(1)

    def __init__(self, cluster, command):
        self.name = f"jvm{next(self.numbers)}"
        self.cluster = cluster
        self.unread = b""
        with open(cluster.path(f"{self.name}.log"), "wb") as log:
            self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0,
                                          cwd=cluster.folder)
        self.pid = self.child.pid
        cluster.others.append(self)
        if (first := self.answer()) != "ready":
            raise Failure(f"{self.name} did not start: {first}")

    def answer(self, seconds=120):
        while b"\n" not in self.unread:
            more = select.select([self.child.stdout], [], [], seconds)[0] and self.child.stdout.read(65536)
            if not more:
                raise Failure(f"{self.name} does not answer:\n{self.cluster.tail(self.name, 40)}")
            self.unread += more
        line, _, self.unread = self.unread.partition(b"\n")
        return line.decode()

    def tell(self, line):
        self.child.stdin.write(f"{line}\n".encode())

    def ask(self, line):
        self.tell(line)
        return self.answer()

    def kill(self):
        self.child.kill()
        self.child.wait()


@contextlib.contextmanager
def jdbc_cluster(rows=100, settings=None, **options):
    """A cluster whose databases run and also listen on TCP, as JDBC needs.  The caller starts the daemons.

    cluster.properties has the system properties for a JVM.  The account "app" has only the rights of an application.
    """
    pg, my = free_port(), free_port()
    settings = dict(settings or {})
    settings["postgres"] = ["listen_addresses=127.0.0.1", *settings.get("postgres", ())]
    settings["mariadb"] = ["--skip-networking=0", "--bind-address=127.0.0.1", f"--port={my}",
                           *settings.get("mariadb", ())]
    # The port is also part of the name of PostgreSQL's socket, so the server and all its clients must know it.
    with unittest.mock.patch.dict(os.environ, PGPORT=str(pg)), Cluster(settings=settings, **options) as cluster:
        cluster.start_databases(rows=rows)
        accounts(cluster)
        cluster.properties = {
            "test.coordinator": cluster.endpoint,
            "test.postgres": f"jdbc:postgresql://127.0.0.1:{pg}/bank?user=app",
            "test.postgres.admin": f"jdbc:postgresql://127.0.0.1:{pg}/bank?user=postgres",
            "test.mariadb": f"jdbc:mariadb://127.0.0.1:{my}/bank?user=app&sslMode=disable",
            "test.mariadb.admin": f"jdbc:mariadb://127.0.0.1:{my}/bank?user=root&sslMode=disable",
        }
        yield cluster
