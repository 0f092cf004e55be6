"""The real PostgreSQL in lock step."""

import pytest

from checker import Postgres
from checker.errors import CannotCheckError
from checker.objects.servers.lockstep import RealServer
from checker.objects.servers.postgres_wire import PostgresMessage

from .applications import DB
from .talking import Talk

pytestmark = pytest.mark.always  # The first test to run pays for the creation of the database.


def test_each_run_begins_with_the_setup_whatever_the_last_one_did():
    talk = Talk(DB)
    first = talk.sql("a", "BEGIN; SELECT txid_current(); DROP TABLE stock; CREATE ROLE x; COMMIT")

    assert (
        Talk(DB).sql("b", "BEGIN; SELECT txid_current(); DROP TABLE stock; CREATE ROLE x; COMMIT ")[0][1:]
        == first[0][1:]
    )
    assert "error" not in first[0]


def test_a_statement_and_its_commit_are_two_steps():
    talk = Talk(DB)

    assert talk.sql("a", "UPDATE stock SET n = 5 WHERE id = 1 RETURNING n") == ["a: commit"]
    assert talk.query("SELECT n FROM stock WHERE id = 1") == [(0,)]
    assert talk.give("commit", "a") == ["a: reply [(5,)]"]
    assert talk.query("SELECT n FROM stock WHERE id = 1") == [(5,)]


@pytest.mark.parametrize(
    ("sql", "writes"),
    [
        ("SELECT COUNT(*), sum(n) FROM stock WHERE (id IN (1, 2))", False),
        ("select pg_advisory_xact_lock (1)", True),
        ("SELECT n FROM stock FOR UPDATE", True),
    ],
)
def test_only_a_select_that_may_write_or_lock_has_a_commit(sql, writes):
    assert (Talk(DB).sql("a", sql) == ["a: commit"]) is writes


def test_a_long_statement_keeps_its_table_and_its_condition():
    columns = ", ".join(f'"stock"."n" AS "column_{number}"' for number in range(20))
    sql = f"""SELECT {columns} FROM "stock" WHERE "stock"."id"::text = '"a"."b"' LIMIT 1"""

    text = DB._label(bytes(PostgresMessage(b"Q", sql.encode() + b"\0")), None).text

    assert text.startswith('SELECT "n" AS "column_0"')
    assert text.endswith(""" FROM "stock" WHERE "id"::text = '"a"."b"' LIMIT 1""")


@pytest.mark.parametrize(
    ("kind", "body", "text"), [(b"P", b"\0select 1\0\0\0", "prepare SELECT 1"), (b"Q", b"\0", "EMPTY")]
)
def test_a_request_that_runs_nothing_has_words_too(kind, body, text):
    assert DB._label(bytes(PostgresMessage(kind, body)), None).text == text


def test_a_statement_that_fails_at_its_commit_reports_the_error():
    talk = Talk(DB)
    talk.sql("a", "CREATE TABLE t (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    talk.sql("a", "INSERT INTO t VALUES (1), (1)")

    assert talk.give("commit", "a")[0].startswith("a: error 23505 duplicate key")
    assert talk.sql("a", "INSERT INTO t VALUES (1 / 0)") == ["a: error 22012 division by zero"]
    assert talk.sql("a", "SELECT n FROM t") == ["a: reply []"]


def test_the_end_of_a_connection_rolls_back_and_frees_the_lock():
    talk = Talk(DB)
    talk.sql("a", "BEGIN; UPDATE stock SET n = 5")

    assert talk.sql("b", "BEGIN; SELECT n FROM stock WHERE id = 1 FOR UPDATE") == []
    assert talk.give("close", "a") == ["a: close", "b: reply BEGIN + [(0,)]"]


def test_the_server_finds_a_deadlock_when_its_timeout_has_passed():
    talk = Talk(DB)
    talk.sql("a", "BEGIN; UPDATE stock SET n = 1 WHERE id = 1")
    talk.sql("b", "BEGIN; UPDATE stock SET n = 2 WHERE id = 2")
    talk.sql("a", "UPDATE stock SET n = 1 WHERE id = 2")
    talk.sql("b", "UPDATE stock SET n = 2 WHERE id = 1")

    assert talk.wait(0.9) == []
    assert talk.wait(talk.moment.deadline - talk.now) == ["a: error 40P01 deadlock detected", "b: reply UPDATE 1"]
    talk.repeat()


def test_a_timeout_follows_the_clock_of_the_node():
    talk = Talk(DB)
    talk.sql("a", "BEGIN; LOCK stock")
    talk.sql("b", "SET lock_timeout = '5s'")
    talk.sql("b", "TABLE stock")

    assert talk.wait(4.9) == []
    assert talk.wait(0.2) == ["b: error 55P03 canceling statement due to lock timeout"]


def test_sessions_that_wake_together_continue_in_the_order_of_their_waits():
    talk = Talk(DB)
    talk.sql("a", "BEGIN; INSERT INTO stock VALUES (3, 0)")
    for client in "bcde":
        talk.sql(client, "BEGIN")
    for client in "dbec":
        talk.sql(client, "INSERT INTO stock VALUES (3, 0)")

    assert talk.sql("a", "ROLLBACK") == ["a: reply ROLLBACK", "d: reply INSERT 0 1"]
    assert talk.sql("d", "ROLLBACK") == ["b: reply INSERT 0 1", "d: reply ROLLBACK"]


def test_a_crash_keeps_only_what_is_committed_and_logged():
    talk = Talk(DB)
    talk.sql("a", "BEGIN; CREATE UNLOGGED TABLE t AS SELECT 1; UPDATE stock SET n = 1; COMMIT")
    talk.sql("a", "UPDATE stock SET n = 2")
    talk.sql("b", "UPDATE stock SET n = 3")
    talk.give("crash")

    assert talk.query("SELECT max(n), (SELECT count(*) FROM t) FROM stock") == [(1, 0)]


def test_random_values_and_times_repeat_but_differ_from_each_other():
    talk, sql = Talk(DB), "VALUES (gen_random_uuid()), (gen_random_uuid()); VALUES (random(), now())"
    talk.sql("a", "LISTEN news; NOTIFY news")
    talk.sql("a", "BEGIN; INSERT INTO ticket DEFAULT VALUES; INSERT INTO ticket DEFAULT VALUES; COMMIT")

    assert talk.sql("a", sql)[0][1:] != talk.sql("b", sql)[0][1:]
    assert talk.sql("a", "TABLE ticket")[0].count("-4") >= 2
    talk.repeat()


@pytest.mark.parametrize(
    ("sql", "name"),
    [
        ("SELECT pg_backend_pid()", "pg_backend_pid"),
        ("SET synchronous_commit = off", "synchronous_commit"),
        ('SELECT "state" FROM "pg_stat_activity"', "pg_stat_activity"),
        ("TABLE pg_statio_user_tables", "pg_statio_user_tables"),
        ("SELECT pg_create_physical_replication_slot('s')", "pg_create_physical_replication_slot"),
        ("SELECT pg_logical_slot_get_changes('s', NULL, NULL)", "pg_logical_slot_get_changes"),
    ],
)
def test_an_uncontrolled_request_is_refused_by_name(sql, name):
    with pytest.raises(CannotCheckError, match=f"Postgres got {name}, which raftframe does not control"):
        Talk(DB).sql("a", sql)


def test_a_connection_for_replication_is_refused():
    with pytest.raises(CannotCheckError, match="got a connection for replication"):
        Talk(DB).give("data", "a", bytes(PostgresMessage(b"", b"\0\3\0\0user\0postgres\0replication\0database\0\0")))


def test_dynamic_sql_sees_the_real_activity():
    sql = "SELECT query_to_xml('SELECT state FROM pg_stat_activity', true, false, '')::text LIKE '%>active<%'"
    talk = Talk(DB)
    talk.sql("a", "BEGIN")

    assert talk.sql("a", sql) == ["a: reply [(True,)]"]


def test_a_whole_answer_spares_the_look_at_the_processes_and_changes_nothing(monkeypatch):
    talk, fast, answers = Talk(DB), RealServer._comes_to_rest, []
    monkeypatch.setattr(DB, "_has_listeners", False)
    monkeypatch.setattr("checker.objects.servers.lockstep._USUAL_ANSWER_MS", 100)
    monkeypatch.setattr(RealServer, "_comes_to_rest", lambda *given: answers.append(fast(*given)) or answers[-1])
    for client, sql in [
        ("a", "BEGIN; UPDATE stock SET n = 7"),
        ("b", "BEGIN; SELECT generate_series(1, 10000)::text ORDER BY 1"),
        ("b", "UPDATE stock SET n = 8"),
        ("a", "ROLLBACK"),
        ("a", "LISTEN late"),
        ("b", "NOTIFY late; COMMIT"),
    ]:
        last = talk.sql(client, sql)
    monkeypatch.setattr(RealServer, "_comes_to_rest", lambda *_: False)

    talk.repeat()

    assert True in answers and "a: reply notification late ''" in last


@pytest.mark.parametrize("sql", ["DELETE FROM stock", "COMMIT; DELETE FROM stock"])
def test_a_query_cannot_write(sql):
    with pytest.raises(CannotCheckError, match=r"read-only|may only read"):
        Talk(DB).query(sql)


def test_a_wrong_setup_shows_the_error_of_the_server():
    with pytest.raises(CannotCheckError, match='rejects the SQL of the setup or of a query: type "txet" does not'):
        Talk(Postgres("CREATE TABLE t (name txet)"))
