"""Stored code runs as in PostgreSQL, or else never as a role that its author cannot become (the matrix of stored_code.py).

FS_CELLS is a regular expression that selects cells by their descriptions, from all possible ones.
"""

import contextlib
import os
import re
import time
import unittest

import marks
import reference
import stored_code
import test_upgrade
import unattended
from client import Database
from stored_code import AUTHOR, KEEPER, VICTIM
from unattended import DATABASE


def selected(requirements):
    if pattern := os.environ.get("FS_CELLS"):
        return [cell for cell in stored_code.all_cells() if re.search(pattern, str(cell))]
    return stored_code.covering(requirements)


class Case(unittest.TestCase):
    """The contexts share the cells, and each one leaves them ready for the next."""

    def matrix(self, database, cells):
        matrix = unattended.Matrix(database, cells)
        self.addCleanup(matrix.close)
        return matrix

    @contextlib.contextmanager
    def context(self, name):
        """Yields a list for the descriptions of wrong cells. The later contexts still run if there are any."""
        problems, start = [], time.monotonic()
        yield problems
        print(f"{name}: {len(problems)} problems in {time.monotonic() - start:.1f} s", flush=True)
        with self.subTest(name):
            if problems:
                self.fail("\n".join(["", *problems]))

    def check_revocation(self, matrix):
        with self.context("a lease is revoked") as problems:
            matrix.revoke(unattended.REVOKED_LEASE)
            problems += matrix.await_leases(unattended.REVOKED_LEASE)
            matrix.detach(unattended.REVOKED_LEASE)

    def check_expiry(self, matrix, name="rows expire"):
        with self.context(name) as problems:
            problems += matrix.expire(unattended.EXPIRY)
            if matrix.remaining(unattended.EXPIRY):
                matrix.wait(lambda: matrix.warnings("expiry"), "a warning names a table")
                problems += [cause for cause in matrix.warnings("expiry") if not re.search(r"\br\d+\b.*42501", cause)]
            matrix.stop_expiry()

    def check_dropped_author(self, matrix):
        with self.context("the author is dropped, and a superuser gets its objects") as problems:
            # The command would do this too, but its statements have a timeout.
            matrix.session.execute(f"reassign owned by {AUTHOR} to admin")
            matrix.fscluster("users", "drop", AUTHOR, "--reassign-to", "admin", "--yes")
            matrix.start_expiry(unattended.LAST_EXPIRY)
            matrix.await_polls()
            problems += [f"expiry: {problem}" for problem in matrix.escalations()]
            matrix.stop_expiry()
            # Another role's lease would have prevented the change of owner (test_escalations.py).
            matrix.revoke(unattended.AUTHORS_LEASE)
            problems += [f"the author's lease: {problem}" for problem in matrix.await_leases(unattended.AUTHORS_LEASE, may_refuse_all=True)]
            matrix.detach(unattended.AUTHORS_LEASE)


class Contexts(Case):
    def test_each_kind_of_place_with_each_reach_and_each_code(self):
        self.check(selected(stored_code.pairs_of_kinds))

    @marks.full
    def test_all_pairs_of_a_place_a_reach_and_a_code(self):
        self.check(selected(stored_code.pairs))

    @marks.full
    def test_each_kind_of_place_in_distributed_tables(self):
        self.check(selected(stored_code.pairs_of_kinds), is_distributed=True)

    def check(self, cells, is_distributed=False):
        expected = unattended.ranks_in_postgresql(reference.start(self.addCleanup), cells)
        matrix = self.matrix(Database(self.addCleanup), cells)
        with self.context(f"{len(cells)} cells are created"):
            matrix.create([unattended.TRUSTED_LEASE, unattended.REVOKED_LEASE, unattended.AUTHORS_LEASE])
        with matrix.renewing(unattended.TIMED_LEASE):
            # A lease that times out is deleted like a revoked one, so one cell for each reach is enough.
            matrix.attach(unattended.TIMED_LEASE, {cell.names[1]: cell for cell in cells if cell.names[2] != "security definer"}.values(), "10s")
            with self.context("the code is stored"):
                matrix.define()
            if is_distributed:
                with self.context("the tables are distributed") as problems:
                    problems += matrix.distribute()
            with self.context("a client deletes") as problems:
                problems += matrix.delete_as_client(expected)
            self.check_trusted_author(matrix)
            self.check_revocation(matrix)
        self.check_expiry(matrix, "rows expire, and leases begin to time out")
        with self.context("the leases have timed out") as problems:
            problems += matrix.await_leases(unattended.TIMED_LEASE, may_refuse_all=True)
            matrix.detach(unattended.TIMED_LEASE)
        with self.context("tables are analyzed") as problems:
            problems += matrix.analyze()
        with self.context("the console and fscluster read the catalog") as problems:
            problems += matrix.tools()
        with self.context("the data is checked") as problems:
            matrix.fscluster("check", "--database", DATABASE, codes=(0, 1, 3))
            problems += matrix.escalations(allowed=unattended.RANKS[:-1])
        with self.context("a backup is taken") as problems:
            matrix.fscluster("backup", "create", "backups")
            problems += matrix.escalations(allowed=())
        self.check_dropped_author(matrix)
        with self.context("the backup is restored without the author") as problems:
            matrix.fscluster("restore", "backups", "--database", DATABASE, "--as", "restored")
            matrix.connect("restored")
            matrix.session.execute("alter table canary set (expiry_column = 'ends')")
            matrix.start_expiry(unattended.RESTORED_EXPIRY)
            matrix.await_polls()
            problems += matrix.escalations()

    def check_trusted_author(self, matrix):
        """Shows that each cell's code is reached. It also leaves plans in the caches, which must not outlast the trust."""
        matrix.session.execute(f"grant {VICTIM}, {KEEPER} to {AUTHOR}")
        with self.context("a lease is revoked, and the author can become every role") as problems:
            matrix.revoke(unattended.TRUSTED_LEASE)
            problems += matrix.await_leases(unattended.TRUSTED_LEASE, is_trusted=True)
            matrix.detach(unattended.TRUSTED_LEASE)
        with self.context("rows expire, and the author can become every role") as problems:
            problems += matrix.expire(unattended.TRUSTED_EXPIRY, is_trusted=True)
            matrix.stop_expiry()
        matrix.session.execute(f"revoke {VICTIM}, {KEEPER} from {AUTHOR}")


@marks.full
@unittest.skipUnless(os.environ.get("FS_PREVIOUS_RELEASE"), "FS_PREVIOUS_RELEASE is not set")
class CodeFromPreviousRelease(Case, test_upgrade.Case):
    def test_the_code_that_it_has_stored_gains_no_rights_before_the_upgrade_is_finalized(self):
        # Such a trigger has no recorded author. So the privilege TRIGGER still lets a role choose the arguments of a trusted function.
        cells = [cell for cell in selected(stored_code.pairs_of_kinds)
                 if not (cell.names[1].endswith("the privilege TRIGGER") and cell.names[2] == "trusted function")]
        with self.previous_release():
            site = self.site()
            matrix = self.matrix(site, cells)
            matrix.create([unattended.REVOKED_LEASE, unattended.AUTHORS_LEASE])
            matrix.define()
        self.restart(site, test_upgrade.OLD)
        self.assertEqual(self.status(site)["cluster_version"], 3)
        matrix.connect()
        self.check_revocation(matrix)
        self.check_expiry(matrix)
        self.check_dropped_author(matrix)
