"""Wrong arguments and missing programs. No test here needs a server."""

import pytest

from checker import ObjectSystem, Postgres, Redis
from checker.errors import CannotCheckError, UsageError
from checker.objects.servers.programs import Installable
from checker.workloads import Service, UniqueIds


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Postgres(["CREATE TABLE t ()"]), "setup is .* one text, or a function"),
        (lambda: Postgres(config={"listen_addresses": "*"}), "config has listen_addresses"),
        (lambda: Postgres(config={"shared_preload_libraries": "pg_cron"}), "config has shared_preload_libraries"),
        (lambda: Postgres(config="fsync=on"), "write a dict"),
        (lambda: Redis(config={"maxmemory": 1}), "config has maxmemory='1'; Redis takes appendonly"),
        (lambda: Redis(port="6379"), "port is '6379'"),
        (lambda: ObjectSystem(["a"], print, servers={"db": Postgres}), "write a dict such as"),
        (lambda: Service(ObjectSystem(["a"], print, servers={"db": Redis()}), nodes=["db"]), "names the server 'db'"),
    ],
)
def test_a_wrong_argument_names_the_way_out(make, message):
    with pytest.raises(UsageError, match=message):
        make()


def test_requests_go_to_the_nodes_that_are_no_servers():
    service = Service(ObjectSystem(["a"], print, servers={"db": Redis()}), UniqueIds())

    assert (service.servers, service.nodes) == (("a", "db"), ("a",))


def test_a_missing_program_names_the_command_that_installs_it():
    with pytest.raises(CannotCheckError, match="tool is not installed: run `apt install deb` or `conda install"):
        Installable("tool", ("bin/no-such-tool",), "deb", "conda").require()


def test_the_newest_version_beside_the_path_is_found(tmp_path, monkeypatch):
    for version in (15, 17):
        (tmp_path / f"lib/tool/{version}").mkdir(parents=True)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))

    assert Installable("tool", ("lib/tool/*",), "", "").find() == tmp_path / "lib/tool/17"
