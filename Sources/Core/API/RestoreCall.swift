import FSSchema

/// The body of `POST /v1/restore`: one step of restoring a table, a schema or a database of SQL (Docs/Decisions/0119).
///
///     begin ─► the client loads the definitions ─► prepare ─► the client loads the rows ─► publish ─► end
///
/// Each step can be repeated. Nothing is visible before `publish`, and an earlier `end` discards everything.
///
/// A restore without a backup begins with `hold`, and gets what it loads from `read` (Docs/Decisions/0313).
package struct RestoreCall: Codable, Equatable, Sendable {
  package enum Step: String, Codable, Sendable { case begin, prepare, publish, end, hold, read }

  /// The arguments of `hold` and `read`.
  package struct Past: Codable, Equatable, Sendable {
    /// For `hold`, a value of `filestore.as_of`. For `read`, the snapshot's number.
    package var point: String
    /// The name that a stored table had at the snapshot, and the cursor of the previous page.
    package var storage: String?
    package var cursor: String?

    package init(point: String, storage: String? = nil, cursor: String? = nil) {
      self.point = point
      self.storage = storage
      self.cursor = cursor
    }
  }

  /// The name of a database, of one of its schemas, or of a table in that schema.
  package struct Object: Codable, Equatable, Sendable, CustomStringConvertible {
    package var database: String
    package var schema: String?
    package var table: String?

    package init(database: String, schema: String? = nil, table: String? = nil) {
      self.database = database
      self.schema = schema
      self.table = table
    }

    package var kind: String { table != nil ? "table" : schema != nil ? "schema" : "database" }
    package var names: [String] { [database, schema, table].compactMap { $0 } }
    package var description: String { names.joined(separator: ".") }
  }

  /// A stored table that the client has to fill.
  package struct Storage: Codable, Sendable {
    /// Its names in the backup and in the cluster, and the colocation group of its database.
    package var source: String
    package var name: String
    package var group: String
    /// Release 1.1 does not send it.
    package var sharding: Sharding?

    package init(source: String, name: String, group: String, sharding: Sharding? = nil) {
      self.source = source
      self.name = name
      self.group = group
      self.sharding = sharding
    }
  }

  package struct Response: Codable, Sendable {
    /// The stored table for the backup's rows of the catalog and of the access policy.
    package var definitions: String?
    /// Set by `prepare`.
    package var storage: [Storage]?
    /// Once the restore is published: the number of its tables, and a sentence for each difference from the backup.
    package var tables: Int?
    package var warnings: [String]?
    /// Set by `hold`: the snapshot, and whether it was pinned before the call.
    package var snapshot: UInt64?
    package var wasPinned: Bool?

    package init() {}
  }

  package var step = Step.begin
  /// Random, and the same for all steps of a restore.
  package var id: UInt32
  /// The table with the client's progress. Dropping it abandons the restore.
  package var marker: String
  package var source: Object
  package var target: Object
  package var past: Past?

  package init(id: UInt32, marker: String, source: Object, target: Object) {
    self.id = id
    self.marker = marker
    self.source = source
    self.target = target
  }
}
