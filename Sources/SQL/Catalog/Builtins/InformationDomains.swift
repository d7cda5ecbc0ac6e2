import FSSQLTypes

/// The domains of `information_schema`. Every catalog has them without a stored row, and they cannot be changed.
///
/// Stored definitions refer to them by their OIDs, which must never change. Each has four: those of a `TypeDescriptor`, and that of
/// its constraint.
package enum InformationDomains {
  package static var oids: Range<OID> { 13_900..<13_920 }

  static let all: [TypeDescriptor] = [
    domain(0, "cardinal_number", .int4, check: ("cardinal_number_domain_check", #"("1" >= 0)"#)),
    domain(1, "character_data", .varchar), domain(2, "sql_identifier", .name),
    domain(3, "time_stamp", .timestamptz, modifier: 2, defaultValue: "CURRENT_TIMESTAMP(2)"),
    domain(
      4, "yes_or_no", .varchar, modifier: 7,
      check: (
        "yes_or_no_check", #"(("1")::text = ANY ((ARRAY['YES'::character varying, 'NO'::character varying])::text[]))"#
      )),
  ]

  /// The expressions are in their stored form.
  private static func domain(
    _ number: OID, _ name: String, _ type: SQLType, modifier: Int32 = -1, defaultValue: String? = nil,
    check: (name: String, text: String)? = nil
  ) -> TypeDescriptor {
    let value = ColumnDescriptor(
      id: 1, name: "value", type: type, modifier: modifier,
      defaultValue: defaultValue.map { StoredExpression(text: $0) }, collation: type == .varchar ? .c : nil)
    var domain = TypeDescriptor(
      oid: oids.lowerBound + 4 * number, schema: SchemaDescriptor.information.oid, name: name,
      owner: Role.administratorName, kind: .domain, columns: [value])
    if let check {
      let expression = StoredExpression(text: check.text, columns: [value.id])
      domain.checks = [CheckDescriptor(oid: domain.oid + 3, name: check.name, expression: expression)]
    }
    return domain
  }
}
