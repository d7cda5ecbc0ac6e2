"""An application and its consumers notice nothing while their tables are distributed, divided further and joined again.

    site.py         the cluster, its nodes and its storage
    application.py  TPC-C without retries, with a policy, a trigger and expiry
    consumers.py    PostgreSQL as a subscriber, and the caches of watcher.py
    jobs.py         runs a job plainly, or with cancellations and kills
    steps.py        the steps, and what must hold after each one
"""
