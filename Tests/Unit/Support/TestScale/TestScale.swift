import Glibc

/// Whether this is a long test stage, which sets FILESTORE_LONG_TESTS. Repetitive tests run all iterations in long
/// stages and a subset in the stages that run on every change.
package let isLongRun = getenv("FILESTORE_LONG_TESTS") != nil

/// Returns `all` in long stages and `share` otherwise.
package func scaled<Value>(_ share: Value, long all: Value) -> Value { isLongRun ? all : share }
