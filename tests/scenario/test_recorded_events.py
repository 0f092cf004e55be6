"""The recorded events of a run lead to the same states again: minimising and written counterexamples rest on that."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import pytest

from checker.raft.builtin.properties import state_machine_safety
from scenarios.language import tree
from scenarios.language.loaded import Instance
from scenarios.language.loader import load, load_if_fit
from scenarios.raft.builtin.simulated import SimCluster
from scenarios.runner.reporting import Reporter, Sources
from scenarios.runner.run import ScenarioRun, StopRun
from scenarios.runner.setting_up import dialect_of, vocabulary_by_import
from scenarios.runner.verbs import HANDLERS

from .support import LIBRARY

ADAPTER = "checker.raft.adapter.builtin:raft"


def _differences(instance: Instance) -> Iterator[str]:
    """Return what does not happen again when the events of *instance* are repeated on a fresh cluster."""
    setup = dialect_of(instance)
    cluster, again = _cluster_after(instance), setup.new_cluster(properties=())
    replayer = setup.replayer_class(again)
    for event in cluster.recorder.replayable_events:
        if not replayer.execute(event):
            yield f"{instance.id}:{event.line}: {event} cannot happen"
    for name, server in cluster.servers.items():
        if again.servers[name] != server:
            yield f"{instance.id}: {name} ends in another state"


def _cluster_after(instance: Instance) -> SimCluster:
    """The cluster after all lines of *instance* but `explore`, which leaves it as it is."""
    setup = dialect_of(instance)
    # `has` reads the history of this property. An adapted Raft has its own, which stores the history in another form.
    cluster = setup.new_cluster(properties=[one for one in setup.properties if one.name == state_machine_safety.name])
    reporter = Reporter(Sources({}), cluster, instance.binding, instance.id, ())
    run = ScenarioRun(instance, setup, cluster, reporter, {**HANDLERS, **setup.handlers})
    with suppress(StopRun):
        setup.begin(run)
        run.execute_all(each for each in instance.statements if not isinstance(each, tree.Explore))
    assert not [str(failure) for failure in run.failures if failure.check == "action"]
    return cluster


def _folders() -> list[str]:
    return sorted({path.parent.name for path in LIBRARY.glob("*/*.scenario")})  # the next test has `portable`


@pytest.mark.parametrize("folder", _folders())
def test_the_library_happens_again(folder: str) -> None:
    """Of each file the first instance. The next test has the others."""
    files = (load_if_fit(path) for path in sorted((LIBRARY / folder).glob("*.scenario")))
    ready = (file.instances[0] for file in files if file.instances)

    assert not [each for instance in ready if instance.skip_reason is None for each in _differences(instance)]


def test_every_instance_of_the_library_happens_again() -> None:
    """With all their seeds and cases. The conformance suite also runs on an adapter."""
    runs = [(path, None) for path in sorted(LIBRARY.rglob("*.scenario"))]
    runs += [(path, ADAPTER) for path in sorted(LIBRARY.glob("portable/*/*.scenario"))]
    files = (load_if_fit(path, vocabulary_of=vocabulary_by_import, system=system) for path, system in runs)
    ready = [one for file in files for one in file.instances if one.skip_reason is None]
    ready = [one for one in ready if dialect_of(one).problem_in("sim") is None]  # a run skips the others
    ready = [one for one in ready if not any(isinstance(line, tree.Sweep) for line in one.statements)]  # several runs

    assert len(ready) > 600
    assert not [each for instance in ready for each in _differences(instance)]


@pytest.mark.parametrize(
    "steps",
    [
        # the messages that a crash leaves on the wire, although its server has not flushed them in the repeated run
        "timeout s1\nflush s1\ncrash s1\nrestart s1\nsettle",
        "timeout s1\nflush s1\ncrash s1\nrestart s1\nelect s2\ncrash s1\nrestart s1\nsettle",
        "elect s1\nheartbeat s1\nflush s1\npause s1\ncrash s1\nsettle",
        # a disk that breaks when a message has left
        "timeout s1\nflush s1\ndisk s1 fail all\ntimeout s1\nsettle",
        # names that must tell a message from one that is held, and from one that was overtaken
        "elect s1\nhold AppendEntries s1 -> s2 as late\nclient c1 credit 1 to s1\nrelease late\n"
        "client c1 credit 2 to s1\nsettle",
        "elect s1\nsettle\nclient c1 credit 1 to s1\nclient c1 credit 2 to s1\nreorder AppendEntries s1 -> s2 as 2, 1\n"
        "deliver AppendEntries s1 -> s2\nsettle",
        # a command whose first try never arrived, and one that was redirected twice
        "elect s1\nsettle\ncut c1 | s1\nclient c1 credit 1 to s1\nheal\nclient c1 again 1 to s1\nsettle",
        "elect s1\nsettle\nclient c1 credit 1 to s2 => any\nsettle\nclient c1 again 1 to s3 => any\nsettle",
        # a timer that fires too late
        "elect s1\ntimeout s1\nsettle",
    ],
)
def test_recorded_lines_lead_to_the_same_states(steps: str) -> None:
    """Each of these lines was once skipped, or led elsewhere."""
    loaded = load(text=f"scenario: x\nservers: 3\n\n{steps}\n")
    assert loaded.ok, [str(error) for error in loaded.errors]

    assert not list(_differences(loaded.instances[0]))


@pytest.mark.parametrize(
    "steps",
    [
        "disk s1 fail all\nclient c1 credit 1 to s1\ndisk s1 ok",
        "disk s2 fail append\nclient c1 credit 1 to s1\nsettle\nrestart s2\nelect s3\nsettle\ndisk s2 ok",
        "disk s1 hold\nclient c1 credit 1 to s1\nclient c2 credit 2 to s1\ndisk s1 release append 1\n"
        "disk s1 full\ndisk s1 release\nsettle\ndisk s1 ok",
    ],
)
def test_a_deferred_write_that_fails_happens_again(steps: str) -> None:
    """The step that asked for the write has happened, and its messages may have left."""
    header = "scenario: x\nservers: 3\nrequires: async_storage"
    loaded = load(text=f"{header}\n\nelect s1\nsettle\n{steps}\ntry restart all\nadvance 1s\n")
    assert loaded.ok, [str(error) for error in loaded.errors]

    assert not list(_differences(loaded.instances[0]))


def test_a_release_without_deferred_work_is_not_recorded() -> None:
    loaded = load(text="scenario: x\nrequires: async_storage\n\ndisk s1 hold\ntimeout s1\ndisk s1 release 1\n")

    assert not list(_differences(loaded.instances[0]))


def test_the_lines_of_resent_messages_lead_to_the_same_states() -> None:
    """A counterexample file consists of these lines."""
    header = f"scenario: x\nsystem: {ADAPTER}\nservers: 3\n\n"
    steps = "elect s1\nexchange\nclient c1 write to s1\nexchange\nresend AppendEntries s1 -> s2 reversed\nexchange\n"
    cluster = _cluster_after(load(text=header + steps, vocabulary_of=vocabulary_by_import).instances[0])
    lines = [str(event) for event in cluster.recorder.replayable_events]

    again = _cluster_after(load(text=header + "\n".join(lines), vocabulary_of=vocabulary_by_import).instances[0])

    assert "resend AppendEntries s1 -> s2 term=1 nth 2" in lines
    assert [str(event) for event in again.recorder.replayable_events] == lines
    assert again.servers == cluster.servers
