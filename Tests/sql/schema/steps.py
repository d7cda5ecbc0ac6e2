"""The notation of a step: one line of SQL, in which comments hold the parts that PostgreSQL does not run.

    /*filestore TEXT*/          FileStore runs TEXT as a part of the statement.
    /*data ROW|ROW*/            The input of COPY.
    /*api METHOD PATH BODY*/    FileStore gets this call of the row API instead of the statement.
    /*job call PROCEDURE(…)*/   FileStore starts this online rewrite instead of the statement, outside the session.
    /*job finish*/              FileStore lets that job finish, if it was held or not waited for.
    /*extended*/                The statement uses the extended protocol, with parameters for some of its constants.
    /*hints HINTS*/             FileStore gets a comment with these hints for the statement's plan.
    /*session N*/               The session that runs the step, in a program with several.
    /*slot PLUGIN*/             As a whole step: create a replication slot, and compare its output from now on.
    /*switch*/                  As a whole step: the other of two sessions runs the following steps. They never overlap.
    /*check*/                   As a whole step: examine the committed state. Every program implicitly ends with this step.
"""

import re

CHECK = "/*check*/"
SWITCH = "/*switch*/"
FINISH_JOB = "finish"
COMMENT = re.compile(r"/\*(\w+) ?(.*?)\*/")


def annotation(step, name):
    """Returns the text of the step's comment with this name, or None."""
    return next((text for found, text in COMMENT.findall(step) if found == name), None)


def for_postgres(step):
    return COMMENT.sub("", step).strip()


def for_filestore(step):
    return COMMENT.sub(lambda comment: {"filestore": comment[2], "hints": f"/*+ {comment[2]} */"}.get(comment[1], ""), step).strip()


def without_hints(step):
    return re.sub(r" /\*hints .*?\*/", "", step)


def with_parameters(statement):
    """Returns a statement with parameters in place of the numbers that follow an equal sign, and their values."""
    values = []

    def replace(number):
        values.append(number[0])
        return f"${len(values)}"

    return re.sub(r"(?<= = )\d+(?![\w.:])", replace, statement), values


def copy_data(step):
    data = annotation(step, "data")
    return b"" if data is None else data.replace("|", "\n").encode() + b"\n"


def command(step):
    """Returns the words that name the step's command, such as `alter table add unique`, without names and values."""
    if call := annotation(step, "api"):
        return f"row API {call.split()[0]}"
    if job := annotation(step, "job"):
        return f"job {job.partition('(')[0]}"
    text = for_filestore(step)
    if action := re.match(r"(alter \w+) (?:only )?\S+ (.*)", text):
        words = [word for word in action[2].split() if re.fullmatch(r"[a-z]{3,}", word) and word not in ("constraint", "column")]
        return " ".join([action[1], *words[:2]])
    return re.match(r"(?:create|drop|set|refresh) (?:or replace |unique |temp |constraint )*\w+|\w*", text)[0] or "check"


def to_script(program):
    return "".join(f"{step};\n" for step in program)


def from_script(text):
    lines = (line.strip() for line in text.splitlines())
    return [line.removesuffix(";") for line in lines if line and not line.startswith("--")]


def savepoints_after(statement, names):
    """Returns the names of a transaction's savepoints, from the oldest, after a statement has succeeded."""
    verb, _, name = statement.rpartition(" ")
    if verb == "savepoint":
        return [*names, name]
    if verb in ("rollback to", "release") and name in names:
        place = max(place for place, other in enumerate(names) if other == name)
        return names[:place + 1] if verb == "rollback to" else names[:place]
    return names
