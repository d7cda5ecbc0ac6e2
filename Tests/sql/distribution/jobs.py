"""Runs the jobs: either as an operator would, or with cancellations and kills."""

import dataclasses
import itertools
import random
import time

from .site import log, require, require_equal

PHASES = ("start", "copy", "compare", "exchange")
# The columns of fs_rewrites that change only if a job advances.
PROGRESS = ("phase", "rows_copied", "rows_compared")
# Every job of the scenario has more rows than this.
ROWS_BEFORE_PAUSE = 500


@dataclasses.dataclass
class Request:
    """The same job as arguments of fscluster, and as a procedure with its arguments."""

    command: list
    procedure: str
    arguments: str


class PlainJobs:
    def __init__(self, site):
        self._site = site

    def run(self, request):
        log(f"fscluster {' '.join(request.command)}")
        self._site.fscluster(*request.command, progress=self._progress)

    def _progress(self):
        return self._site.sql(f"select {', '.join(PROGRESS)} from fs_rewrites order by id desc limit 1")


class DisturbedJobs:
    """The first job is cancelled once in each phase, and each later one in another phase. Each job then runs while two nodes are killed."""

    def __init__(self, site, application):
        self._site = site
        self._application = application
        self._cancellations = itertools.chain([PHASES], itertools.cycle([["copy"], ["exchange"], ["compare"]]))
        self._leaders = itertools.cycle([self._leader_of_orders, self._leader_of_catalog])

    def run(self, request):
        for phase in next(self._cancellations):
            self._cancel(request, phase)
        self._run_with_kills(request)

    def _status(self, job):
        query = f"select to_jsonb(r) from fs_rewrites r where id = {job}"
        return self._site.eventually("the job can be read", lambda: self._site.value(query))

    def _submit(self, request, phase):
        """Returns a job that is held in the middle of its copy, or before another phase."""
        hold = f"pause_after_rows => {ROWS_BEFORE_PAUSE}" if phase == "copy" else f"pause_before => '{phase}'"
        job = self._site.value(f"call {request.procedure}({request.arguments}, wait => false, {hold})")
        self._wait(job, pause_reason="request")
        status = self._status(job)
        require((status["state"], status["phase"]) == ("paused", phase), f"the job is not held in the phase {phase}: {status}")
        return job

    def _wait(self, job, **wanted):
        """Fails if the job ends otherwise, or stops making progress."""
        def require_no_failure():
            self._application.require_no_errors()
            status = self._status(job)
            require(status["state"] not in ("failed", "cancelled"), f"the job has ended: {status}")

        def check():
            status = self._status(job)
            require(wanted.items() <= status.items(), {name: status[name] for name in ("state", "waiting_for", *PROGRESS)})

        def progress():
            status = self._status(job)
            return [status[name] for name in PROGRESS]

        self._site.eventually(f"the job has {wanted}", check, require_no_failure, progress)

    def _cancel(self, request, phase):
        log(f"{request.procedure} is cancelled in the phase {phase}")
        tables, shards = self._site.stored_tables(), set(self._site.shards())
        job = self._submit(request, phase)
        if phase != "start":
            require(self._site.stored_tables() - tables, "the job has no storage")
            self._application.wait_for_orders()
        if phase == "copy":
            self._site.sql(f"call fs_resume_rewrite({job}, wait => false, pause_before => 'compare')")
        self._site.sql(f"call fs_cancel_rewrite({job})")
        require((status := self._status(job))["state"] == "cancelled", f"the job is not cancelled: {status}")

        def require_no_storage():
            require_equal("stored tables", self._site.stored_tables() - tables, set())
            require_equal("shards", set(self._site.shards()) - shards, set())

        self._site.eventually("the storage of the cancelled job is removed", require_no_storage, self._application.require_no_errors)

    def _run_with_kills(self, request):
        job = self._submit(request, "copy")
        # Jobs run on the leader of the system shard.
        node = self._site.cluster.leader()
        log(f"{request.procedure} copies, and its node n{node} is killed")
        self._site.sql(f"call fs_resume_rewrite({job}, wait => false, pause_before => 'exchange')")
        self._kill_soon(node)
        self._wait(job, state="paused", phase="exchange")
        node = next(self._leaders)()
        log(f"{request.procedure} exchanges, and the leader n{node} is killed")
        self._site.sql(f"call fs_resume_rewrite({job}, wait => false)")
        self._kill_soon(node)
        self._wait(job, state="done")

    def _kill_soon(self, node):
        time.sleep(random.uniform(0, 0.3))
        self._application.kill_node(node)

    def _leader_of_orders(self):
        return self._site.leader_of(self._site.value("select tableoid::regclass::text from orders where o_w_id = 1 limit 1"))

    def _leader_of_catalog(self):
        """That shard also has the table `item`."""
        return self._site.leader_of("item")
