"""The subcommands of Tests/Benchmarks/run. Each module has `add_arguments(parser)` and `run(options)`, and its docstring is the help."""
