"""Goal: each library passes its linters, and installs from a package and from a Git URL.

Method: commits the libraries to a scratch repository.  Empty projects install them, and run the
first program and the test of the README.
"""
import contextlib
import shutil
import tempfile
import zipfile
from pathlib import Path

from examples import code_in, for_node
from harness import Cluster, equal
from languages import BINDINGS, BUILD, ROOT, compile_typescript, needs, run, sources, tools

from main import Linters


def test_linters_and_type_checkers():
    needs("python", "typescript")
    with tempfile.TemporaryDirectory() as scratch:
        linters = Linters(ROOT, BUILD, sources(""), Path(scratch))
        jobs = [*linters.python(), *linters.javascript(), *linters.go()]
        equal({job.tool for job in jobs}, {"ruff", "mypy", "eslint", "tsc", "go vet", "staticcheck"})
        assert not (findings := "".join(map(linters.findings, jobs)) + run(BINDINGS, "gofmt", "-l", "go")), findings


@contextlib.contextmanager
def projects(language, program, test):
    """Yields a repository, the README's installation, and two folders with its program and test."""
    needs(language)
    with Cluster() as cluster:
        repository, readme = cluster.dir / "kvstore.git", f"bindings/{language}/README.md"
        for file in [*sources(language), ROOT / "package.json", ROOT / ".gitignore"]:
            (copy := repository / file.relative_to(ROOT)).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)
        for command in ("init -b main", "add .", "-c user.name=test -c user.email=test@example.com commit -m test"):
            run(repository, "git", *command.split())
        folders = [cluster.dir / "from-git", cluster.dir / "from-package"]
        for folder in folders:
            folder.mkdir()
            (folder / program).write_text(for_node(code_in(readme, language)[0], cluster[0]))
            (folder / test).write_text(code_in(readme, language)[-1])
        yield repository, code_in(readme, "bash")[0].replace("REPOSITORY_URL", repository.as_uri()), folders


def test_python():
    with projects("python", "main.py", "main_test.py") as (repository, from_git, folders):
        from_package = f"pip wheel --no-deps {repository}/bindings/python; pip install ./*.whl"
        for folder, install in zip(folders, [from_git, from_package]):
            run(folder, tools.PYTHON, "-m", "venv", "venv")
            run(folder, "bash", "-ec", f". venv/bin/activate; {install}", PIP_NO_COMPILE="0")
            assert "Hello, World!" in run(folder, "venv/bin/python", "main.py")
        run(folder, "venv/bin/pip", "install", "--no-compile", "pytest")
        assert "1 passed" in run(folder, "venv/bin/pytest", "main_test.py")


def test_go():
    with projects("go", "main.go", "main_test.go") as (repository, from_git, folders):
        module, host = "kvstore.internal/kvstore", "git.example.com/kvstore"
        (versions := repository / "proxy" / module / "@v").mkdir(parents=True)
        (versions / "v0.4.0.info").write_text('{"Version": "v0.4.0"}')
        shutil.copy(BINDINGS / "go/go.mod", versions / "v0.4.0.mod")
        with zipfile.ZipFile(versions / "v0.4.0.zip", "w") as package:
            for file in sources("go"):
                package.write(file, f"{module}@v0.4.0/{file.relative_to(BINDINGS / 'go')}")
        local = {"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": f"url.{repository.with_suffix('').as_uri()}.insteadOf",
                 "GIT_CONFIG_VALUE_0": f"https://{host}", "GIT_ALLOW_PROTOCOL": "file:https",
                 "GOPROXY": (repository / "proxy").as_uri(), "GONOSUMDB": "*",
                 "GOMODCACHE": str(repository / "cache"), "GOFLAGS": "-modcacherw"}
        for folder, install in zip(folders, [from_git.replace("REPOSITORY", f"{host}.git"), f"go get {module}@v0.4.0"]):
            run(folder, "bash", "-ec", f"go mod init example; {install}", **local)
            assert "Hello, World!" in run(folder, "go", "run", ".", **local)
        assert "PASS: TestIsEmpty" in run(folder, "go", "test", "-v", **local)


def test_typescript():
    with projects("typescript", "main.mts", "main.test.mjs") as (repository, from_git, folders):
        from_package = f"(cd {repository}; npm install; npm pack); npm install {repository}/*.tgz"
        for folder, install in zip(folders, [from_git, from_package]):
            run(folder, "bash", "-ec", f"npm init -y; {install}", npm_config_audit="false")
            compile_typescript(folder, "main.mts")
            assert "Hello, World!" in run(folder, "node", "main.mjs")
        assert "pass 1" in run(folder, "node", "main.test.mjs")
