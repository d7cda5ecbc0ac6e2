"""Runs Debezium's engine with the properties in its first argument, and appends each event to the file in its second as a line of JSON."""

import json
import sys

from pydbzengine import BasePythonChangeHandler, DebeziumJsonEngine


class Recorder(BasePythonChangeHandler):
    def handleJsonBatch(self, records):
        lines = (json.dumps({"topic": str(record.destination()), "value": record.value() and json.loads(str(record.value()))}) for record in records)
        with open(sys.argv[2], "a") as file:
            file.write("".join(f"{line}\n" for line in lines))


DebeziumJsonEngine(json.loads(sys.argv[1]), Recorder(), jvm_opts=["-Xmx512m", "-XX:TieredStopAtLevel=1"]).run()
