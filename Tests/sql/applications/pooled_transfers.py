"""Moves money between accounts through psycopg's stock pool, without ever retrying, until standard input is closed.

Each argument is the connection string of one pool. Prints one JSON object for each transaction.
"""

import itertools
import json
import random
import sys
import threading
import time

import psycopg
from psycopg_pool import ConnectionPool

ACCOUNTS = 100
CLIENTS_PER_POOL = 2

stopping = threading.Event()
printing = threading.Lock()


def transfer(connection, name):
    # Using the tables in one order rules out deadlocks. The pause keeps most sessions inside a transaction.
    connection.execute("update checking set balance = balance - 1 where id = %s", [random.randrange(ACCOUNTS)])
    time.sleep(random.uniform(0, 0.3))
    connection.execute("update savings set balance = balance + 1 where id = %s", [random.randrange(ACCOUNTS)])
    connection.execute("insert into transfers (name) values (%s)", [name])


def work(pool, client):
    for number in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
        result = {"client": client, "name": f"{client}/{number}"}
        try:
            with pool.connection() as connection:
                result["port"] = connection.info.port
                transfer(connection, result["name"])
        except psycopg.Error as error:
            result["error"] = f"{error.sqlstate}: {error}"
        with printing:
            print(json.dumps(result), flush=True)


def main():
    pools = [ConnectionPool(settings, min_size=CLIENTS_PER_POOL, check=ConnectionPool.check_connection, timeout=120, open=True)
             for settings in sys.argv[1:]]
    threads = [threading.Thread(target=work, args=(pool, client)) for client, pool in enumerate(pools * CLIENTS_PER_POOL)]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    stopping.set()
    for thread in threads:
        thread.join()
    for pool in pools:
        pool.close()


if __name__ == "__main__":
    main()
