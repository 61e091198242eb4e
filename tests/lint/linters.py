# SPDX-License-Identifier: Apache-2.0
"""The linter and the type checker of each language, for some files of a checkout.

Each function takes the top of the checkout, the files, and an empty directory.  It returns the tool's findings as
lines.  Some tools also read the files that the given ones use, and their findings there are dropped.
"""
import concurrent.futures
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import ecosystem
import golang
import jvm
import nodejs
from paths import TOP
from processes import Failure
from programs import NICE

# These findings of cppcheck are no faults, for the given reasons.
EXCUSED = {
    "readdirCalled": "glibc deprecates readdir_r, and no two threads share a stream",
    "varFuncNullUB": "POSIX makes NULL a pointer, so it can end a list of arguments",
    "getgrnamCalled:*/net/endpoint.c": "only a daemon's main thread binds sockets",
    "getcontextCalled": "glibc keeps the functions for coroutines",
    "makecontextCalled": "glibc keeps the functions for coroutines",
    "resourceLeak:*/xa/java_xa.c": "a JVM cannot be unloaded",
    "leakReturnValNotUsed:*/os/system.c": "the standard descriptors must stay open",
    "uninitvar:*/pgsql/recovery/markers.c": "pg_int8 only writes to its buffer",
    "arrayIndexOutOfBoundsCond:*/pgsql/connection/pipe.c": "the assertion before the access checks the index",
    "returnDanglingLifetime:*/txgate/api.c": "an answer does not point into its operation",
    "returnDanglingLifetime:*/admin/survey.c": "the parameter is a view of an array that lives on",
    "nullPointer:*/txgate/metrics.c": "_Generic does not evaluate its first operand",
    "ctunullpointer:*/txgate/metrics.c": "a sample without a value has no key either",
}
CPPCHECK = ["cppcheck", "--quiet", "--error-exitcode=1", "--enable=warning,portability", "--library=posix,gnu",
            "-D__GNUC__", "-D_Noreturn=__attribute__((noreturn))",
            "-Djson_array_foreach(a,i,v)=while((v=json_array_get(a,i=0)))",
            f"-I{os.getcwd()}", "-Isrc", "-Isrc/include", "-Iplugins", *(f"--suppress={one}" for one in EXCUSED)]


def _run(*command, cwd=None, env=None):
    return subprocess.run([*NICE, *command], cwd=cwd, env=os.environ | (env or {}), stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)


def _findings(*command, **options):
    """Runs a tool, and returns the lines of its output if it exits with an error."""
    done = _run(*command, **options)
    if done.returncode == 0:
        return []
    return done.stdout.splitlines() or [f"{command[0]} has exited with status {done.returncode}"]


def _without_others(findings, files, pattern):
    """Drops the findings that match the pattern, unless its first group is the name of one of the files."""
    names = {file.name for file in files}
    return [line for line in findings if not (match := re.match(pattern, line)) or Path(match[1]).name in names]


def _grouped(files, key):
    groups = {}
    for file in files:
        groups.setdefault(key(file), []).append(file)
    return groups.items()


def _project_of(file, top, description):
    """Returns the nearest directory above the file that has a file with this name, or None."""
    return next((parent for parent in file.parents if parent.is_relative_to(top) and (parent / description).exists()),
                None)


# --- C and C++

def cppcheck(top, files, scratch):
    def check(file):
        language = ["--language=c", "--std=c11"] if file.suffix in (".c", ".h") else ["--language=c++"]
        findings = _findings(*CPPCHECK, *language, "--template={file}:{line}: {message} [{id}]", file,
                             cwd=top)
        # A syntax error in a header hides the faults of the file that includes it, and so is never dropped.
        return _without_others(findings, [file],
                               r"([^:]+):\d+: (?!.*\[(syntaxError|unknownMacro|internal\w*|preprocessor\w*)\])")

    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as threads:
        return [line for findings in threads.map(check, files) for line in findings]


# --- Python

def flake8(top, files, scratch):
    return _findings("flake8", "--jobs=1", f"--config={TOP}/.flake8", *files)


def mypy(top, files, scratch):
    """The package for users must have all its annotations.  Scripts and examples may omit them."""
    def is_in_package(file):
        return file.is_relative_to(Path(top, "clients/python/txcoord"))

    findings = []
    for (is_strict, _), group in _grouped(files, lambda file: (is_in_package(file), file.parent)):
        options = ["--strict"] if is_strict else ["--check-untyped-defs", "--ignore-missing-imports"]
        findings += _findings(sys.executable, "-m", "mypy", *options, "--follow-imports=silent",
                              "--scripts-are-modules", f"--cache-dir={os.getcwd()}/mypy-cache", *group,
                              cwd=scratch, env={"MYPYPATH": f"{top}/clients/python"})
    return findings


# --- Go

def gofmt(top, files, scratch):
    return _run("gofmt", "-d", *files).stdout.splitlines()


def _package_of(file):
    """Returns the files that are compiled with this one.  A directory can have several programs of one file each."""
    def is_program(path):
        return re.search(r"^func main\(", path.read_text("utf-8"), re.MULTILINE)

    siblings = sorted(file.parent.glob("*.go"))
    if sum(1 for path in siblings if is_program(path)) <= 1:
        return tuple(siblings)
    return tuple(path for path in siblings if path == file or not is_program(path))


def _vet(directory, *arguments):
    try:
        golang.go(directory, "vet", *arguments)
    except Failure as failure:
        return str(failure).splitlines()[1:]
    return []


def go_vet(top, files, scratch):
    findings = []
    for number, (package, group) in enumerate(_grouped(files, _package_of)):
        module, directory = _project_of(group[0], top, "go.mod"), group[0].parent
        if module in (None, Path(top, "tests")):
            found = _vet(golang.MODULE, *package)
        elif module.is_relative_to(Path(top, "clients/go")):
            found = _vet(directory, ".")
        else:
            found = _vet(golang.project(module, scratch / str(number)), f"./{directory.relative_to(module)}")

        # An error of the compiler begins with "vet:".  It hides all other findings, and so is never dropped.
        findings += _without_others([line for line in found if not line.startswith(("#", "go: downloading"))], group,
                                    r"([^: ]+):\d+:")
    return findings


# --- Java

def _paths_of_maven(project, scratch):
    """Downloads the project's libraries.  Returns its class path and its source path."""
    ecosystem.install_jars()
    ecosystem.mvn(project, "dependency:build-classpath", f"-Dmdep.outputFile={scratch}/path")
    sources = [project / "src/main/java", project / "src/test/java"]
    if project == Path(TOP, "tests/bench/boot"):  # The benchmark adds the classes of the shop.
        sources.append(ecosystem.EXAMPLES / "shop-java/src/main/java")
    return (scratch / "path").read_text("utf-8").split(":"), sources


def javac(top, files, scratch):
    findings = []
    for number, (directory, group) in enumerate(_grouped(files, lambda file: file.parent)):
        project, work = _project_of(group[0], top, "pom.xml"), scratch / str(number)
        work.mkdir()
        if project and project != Path(top, "clients/java/txcoord"):
            classes, sources = _paths_of_maven(project, work)
        else:
            classes = [*jvm.library(), *jvm.jars("*")]
            sources = [directory, jvm.TESTS, f"{TOP}/tests/lib"]

        # The output is searched for warnings, because -Werror would also count those of the other files.
        done = _run(jvm.tool("javac"), *(f"-J{option}" for option in jvm.QUICK), "-J-Duser.language=en",
                    "-encoding", "UTF-8", "-proc:none", "-Xlint:all,-path,-classfile", "-Xmaxwarns", "10000",
                    "-cp", ":".join(classes), "-sourcepath", ":".join(map(str, sources)), "-d", work, *group)
        if done.returncode != 0:
            findings += [f"javac has failed for {directory}:", *done.stdout.splitlines()]
            continue
        found = re.findall(r"(?m)^.*:\d+: warning: .*", done.stdout)
        findings += _without_others(found, group, r"([^:]+):\d+: warning: ")
    return findings


# --- shell and JavaScript

def shellcheck(top, files, scratch):
    return _findings("shellcheck", "--format=gcc", "--external-sources", "--source-path=SCRIPTDIR", *files)


def eslint(top, files, scratch):
    """A build of Node.js that is not Debian's needs NODE_PATH to find the modules of Debian's eslint."""
    return _findings("eslint", "--no-eslintrc", "--no-ignore", f"--config={TOP}/tests/lint/eslint.json",
                     "--format=unix", *files, cwd=scratch, env={"NODE_PATH": "/usr/share/nodejs"})


# --- TypeScript

def oxlint(top, files, scratch):
    return _findings(nodejs.tool("oxlint"), "--deny-warnings", "--format=unix", *files, cwd=scratch)


def tsc(top, files, scratch):
    """A file without a tsconfig.json is checked with the options of txcoord's package, as a program that uses it."""
    findings = []
    for number, (directory, group) in enumerate(_grouped(files, lambda file: file.parent)):
        project = _project_of(group[0], top, "tsconfig.json")
        if project and (project / "package.json").exists():
            project = nodejs.example(scratch / str(number), project)
        elif not project:
            project = nodejs.project(scratch / str(number), *directory.glob("*.ts"))
            (project / "tsconfig.json").write_text(json.dumps(
                {"extends": str(nodejs.PACKAGE / "tsconfig.json"), "include": ["*.ts"],
                 "compilerOptions": {"rootDir": ".", "declaration": False, "verbatimModuleSyntax": True}}), "utf-8")
        found = _findings(nodejs.tool("tsc"), "--noEmit", "--typeRoots", nodejs.libraries() / "@types", cwd=project)
        findings += _without_others(found, group, r"([^(]+\.ts)\(\d+,\d+\)")
    return findings


# --- the files of each tool

_SUFFIXES = {".c": "C", ".h": "C", ".cpp": "C++", ".cc": "C++", ".hpp": "C++", ".py": "Python", ".go": "Go",
             ".java": "Java", ".sh": "shell", ".bash": "shell", ".js": "JavaScript", ".mjs": "JavaScript",
             ".cjs": "JavaScript", ".ts": "TypeScript"}
_INTERPRETERS = {r"python[\d.]*": "Python", r"(ba|da)?sh": "shell", r"node": "JavaScript"}

# The compilers of C, C++, Go and Java check the types of these languages.
TOOLS = {cppcheck: ("C", "C++"), flake8: ("Python",), mypy: ("Python",), gofmt: ("Go",), go_vet: ("Go",),
         javac: ("Java",), shellcheck: ("shell",), eslint: ("JavaScript",), oxlint: ("TypeScript",),
         tsc: ("TypeScript",)}


def _language_of(file):
    if file.suffix in _SUFFIXES:
        return _SUFFIXES[file.suffix]
    with open(file, encoding="utf-8", errors="replace") as text:
        first = text.readline(200)
    return next((language for name, language in _INTERPRETERS.items() if re.match(rf"#!.*\b{name}\b", first)), None)


def _is_test(path):
    return path.parts[0] == "tests" or path.name.startswith("test_") or path.name == "conftest.py"


def check(tool, top, files, scratch):
    """Runs a tool on those of the files that it is for, and returns its findings."""
    files = [file for file in files if _language_of(file) in TOOLS[tool]]
    if tool is mypy:
        files = [file for file in files if not _is_test(file.relative_to(top))]
    return tool(top, files, scratch) if files else []
