"""The Raft of this project in scenarios: its setup, its disks, its operators' orders, and its three modes."""
