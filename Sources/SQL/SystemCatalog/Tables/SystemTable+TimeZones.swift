import FSSQLTypes

// The system tables that list time zones, with their offsets at the start of the transaction.

extension SystemTable {
  static let timeZoneTables: [SystemTable] = [
    SystemTable(12_122, "pg_timezone_abbrevs", "abbrev:text utc_offset:interval is_dst:bool") { view in
      try ZoneAbbreviation.names.compactMap { name in
        guard var type = try ZoneAbbreviation.zone(named: name)?.type(at: view.session.transactionTime) else {
          return nil
        }
        type.abbreviation = name.uppercased()
        return row(for: type)
      }
    },
    SystemTable(12_126, "pg_timezone_names", "name:text abbrev:text utc_offset:interval is_dst:bool") { view in
      try ZoneDatabase.system.allZones().map { zone in
        var row = row(for: zone.type(at: view.session.transactionTime))
        row["name"] = .text(zone.name)
        return row
      }
    },
  ]

  private static func row(for type: LocalTimeType) -> Row {
    [
      "abbrev": .text(type.abbreviation), "is_dst": .bool(type.isDaylightSaving),
      "utc_offset": .interval(Interval(microseconds: Int64(type.offset) * Microseconds.second)),
    ]
  }
}
