"""A random tester of schema changes and writes. Docs/Internals/Random-tester.md explains how to use and extend it.

    seed > generation.py > a program > comparison.py (one session) or interleaving.py (several) > a Difference > shrinking.py

A program is a list of steps, and a step is one line of SQL (steps.py). Generating a program needs only PostgreSQL, so a seed
gives the same program for every version of FileStore.
"""
