"""A Rust service gets a warning for each source file that synchronises without an await."""

import pytest

from checker.pipes.rust_races import race_warnings


def warnings_for(folder, code, features=("tokio",)):
    sdk, source = folder / "sdk", folder / "my main.rs"
    sdk.mkdir()
    (sdk / "lib.rs").write_text("own.lock().unwrap();")
    source.write_text(f"// state.lock().unwrap()\n{code}\n{code}\n")
    (folder / "shop.d").write_text(f"{folder}/shop: {sdk}/lib.rs {folder}/my\\ main.rs {folder}/gone.rs\n")
    built = {"target": {"name": "raftframe"}, "features": features, "manifest_path": f"{sdk}/Cargo.toml"}
    return race_warnings(folder, folder / "shop", [built, {"reason": "build-finished"}])


@pytest.mark.parametrize(
    "code", ["*a.lock().unwrap() = 1;", "let b = a.lock();", "a.write()\n.unwrap();", "a.store(1, Ordering::SeqCst);"]
)
def test_the_first_blocking_lock_or_atomic_is_named(tmp_path, code):
    (warning,) = warnings_for(tmp_path, code)

    assert warning.endswith("(my main.rs:2)")


@pytest.mark.parametrize("code", ["a.lock()\n  .await;", "a.write().await;", "stdout().lock();", "disk.write(change);"])
def test_other_calls_get_no_warning(tmp_path, code):
    assert warnings_for(tmp_path, code) == []


def test_a_program_without_tasks_gets_no_warning(tmp_path):
    assert warnings_for(tmp_path, "a.lock();", features=()) == []
