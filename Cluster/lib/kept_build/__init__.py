"""The build that all clones of a user share (Docs/Decisions/0167). Cluster/build runs this package.

SwiftPM's results depend on absolute paths and modification times, so it compiles everything in a new clone. Therefore the
sources are copied to a directory at a fixed path, in which a file is written only if its contents have changed. The programs are
built there and copied back, under a lock.

- directory.py: the kept directory, its lock, and the copies in both directions.
- compiler.py: runs `swift build`, and measures the CPU time of each module.
- progress.py: what the user sees meanwhile.
"""
