import FSSQLStorage
import FSVectors

/// Finds the rows whose keys differ from those of the rows before them, across batches. Null equals null.
final class KeyChanges {
  private let keys: [Vector]
  private let encoder: KeyEncoder
  private let runs = KeyRuns()

  init(of keys: [Vector], _ context: ExecutionContext) {
    self.keys = keys
    encoder = KeyEncoder(context)
  }

  /// Returns those of the next `count` rows that start a run of equal keys. They are valid until the next call.
  func find(count: Int) -> Rows {
    encoder.encode(keys, count: count)
    runs.add(encoder.keys)
    return runs.starts.rows
  }

  func reset() {
    encoder.reset()
    runs.reset()
  }
}
