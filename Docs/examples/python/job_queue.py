"""A job queue. A job runs at least once, even if its worker crashes, and its result is stored exactly once.

A worker claims a job by moving its `due` time into the future, on the condition that nobody else has changed the row. If the worker
crashes, the job becomes due again. The workers' clocks affect only when that happens.

    . Cluster/.local/env && python Docs/examples/python/job_queue.py
"""

import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import filestore
from filestore import Column


@dataclass
class Job:
    id: uuid.UUID
    number: int
    due: datetime


class Queue:
    def __init__(self, client: filestore.Client) -> None:
        self._client = client
        self._jobs = client.table("jobs", Job)

    def add(self, number: int) -> None:
        job = Job(uuid.uuid4(), number, datetime.now(UTC))
        self._jobs.put(job.id, job)

    def is_empty(self) -> bool:
        return next(self._jobs.scan(page_size=1), None) is None

    def claim(self, duration: timedelta) -> filestore.Versioned[Job] | None:
        """Returns a job that no other worker gets for `duration`, or None if no job is due."""
        for candidate in self._jobs.scan(index="jobs_by_due", end=datetime.now(UTC), page_size=16):
            found = self._jobs.get(candidate.id)
            if found is None or found.row.due != candidate.due:
                continue
            try:
                version = self._jobs.patch(candidate.id, {"due": datetime.now(UTC) + duration}, if_version=found.version)
            except filestore.ConditionFailed:
                continue
            return filestore.Versioned(found.row, version)
        return None

    def finish(self, claim: filestore.Versioned[Job], result: int) -> bool:
        """Replaces a job with its result. Returns False if another worker has claimed the job meanwhile."""
        try:
            self._client.batch([
                filestore.Delete("jobs", claim.row.id, if_version=claim.version),
                filestore.Put("results", claim.row.id, {"square": result}, if_absent=True),
            ])
        except filestore.ConditionFailed:
            return False
        return True


def work(queue: Queue) -> None:
    while not queue.is_empty():
        if claim := queue.claim(timedelta(seconds=30)):
            queue.finish(claim, claim.row.number**2)
        else:
            time.sleep(0.1)


def main() -> None:
    with filestore.Client(filestore.Configuration.from_environment()) as client:
        client.create_table("jobs", [Column("id", "uuid"), Column("number", "int64"), Column("due", "timestamp")], ["id"])
        client.create_table("results", [Column("id", "uuid"), Column("square", "int64")], ["id"])
        client.sql("create index jobs_by_due on jobs (due)")
        queue = Queue(client)
        for number in range(20):
            queue.add(number)

        # This claim is never finished, as if its worker had crashed.
        queue.claim(timedelta(seconds=1))
        with ThreadPoolExecutor(3) as workers:
            list(workers.map(work, [queue] * 3))

        squares = [row["square"] for row in client.table("results").scan()]
        print(f"{len(squares)} results, whose sum is {sum(squares)}")
        print(f"{len(list(client.table('jobs').scan()))} jobs are left")
        client.drop_table("jobs")
        client.drop_table("results")


if __name__ == "__main__":
    main()
