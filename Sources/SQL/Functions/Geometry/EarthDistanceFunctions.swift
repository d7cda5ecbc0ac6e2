import FSSQLTypes
import Glibc

/// The functions and the operator of the extension `earthdistance` (PostgreSQL's manual, appendix F.15).
///
/// A place is a cube that is a point on a sphere around the origin, in meters. The order of the arithmetic is PostgreSQL's, so that the
/// results have the same bits.
package enum EarthDistanceFunctions {
  package static let domainName = "earth"

  /// In meters.
  private static let radius = 6_378_168.0
  private static let radiusInMiles = 3_958.747_716
  private static let radiansPerDegree = Double.pi / 180
  /// A place may be above or below the surface by less than this share of the radius.
  private static let surfaceTolerance = 1e-6
  private static let surfaceCheck = "on_surface"

  /// Returns the names and the conditions of the constraints of the domain `earth`. `schema` is that of `cube`, as SQL.
  package static func domainChecks(cubeIn schema: String) -> [(name: String, condition: String)] {
    let distance = "\(schema).cube_distance(VALUE, '(0)'::\(schema).cube)"
    let height = "pg_catalog.abs((\(distance) OPERATOR(pg_catalog./) '\(radius)') OPERATOR(pg_catalog.-) '1')"
    return [
      ("not_3d", "\(schema).cube_dim(VALUE) OPERATOR(pg_catalog.<=) 3"),
      ("not_point", "\(schema).cube_is_point(VALUE)"),
      (surfaceCheck, "\(height) OPERATOR(pg_catalog.<) '\(surfaceTolerance)'"),
    ]
  }

  /// Returns the parameters and the result that the catalog declares for a member. The domain exists only there, so `members` has its base type.
  package static func signature(of member: Function, earth: SQLType) -> ([SQLType], SQLType) {
    (member.parameters.map { $0 == .cube ? earth : $0 }, member.name == "ll_to_earth" ? earth : member.result)
  }

  package static let members: FunctionTable = {
    var table = FunctionTable()
    table.add("earth", [], .float8) { _ in .float(radius) }
    table.add("sec_to_gc", [.float8], .float8) { .float(arc(over: $0[0].float)) }
    table.add("gc_to_sec", [.float8], .float8) { .float(chord(under: $0[0].float)) }
    table.add("ll_to_earth", [.float8, .float8], .cube) {
      .cube(try place(latitude: $0[0].float, longitude: $0[1].float))
    }
    table.add("latitude", [.cube], .float8) { call in
      let sine = call[0].cube[2].lower / radius
      return .float(sine < -1 ? -90 : sine <= 1 ? asin(sine) / radiansPerDegree : 90)
    }
    table.add("longitude", [.cube], .float8) { call in
      .float(atan2(call[0].cube[1].lower, call[0].cube[0].lower) / radiansPerDegree)
    }
    table.add("earth_distance", [.cube, .cube], .float8) { .float(arc(over: $0[0].cube.distance(to: $0[1].cube))) }
    table.add("earth_box", [.cube, .float8], .cube) { call in
      .cube(try call[0].cube.enlarged(by: chord(under: call[1].float), inDimensions: 3))
    }
    table.add("geo_distance <@>", [.point, .point], .float8) { .float(miles(PlanePoint($0[0]), PlanePoint($0[1]))) }
    return table
  }()

  /// Converts the length of a straight line between two places to their distance on the surface. NaN counts as too long.
  private static func arc(over chord: Double) -> Double {
    let sine = chord / (2 * radius)
    return chord < 0 ? 0 : sine <= 1 ? 2 * radius * asin(sine) : Double.pi * radius
  }

  /// The inverse of `arc(over:)`.
  private static func chord(under arc: Double) -> Double {
    let diameter = 2 * radius
    return arc < 0 ? 0 : arc / radius <= Double.pi ? diameter * sin(arc / diameter) : diameter
  }

  /// Takes degrees. Throws 22003 for an infinite angle, and 23514 if NaN keeps the result from being a value of the domain.
  private static func place(latitude: Double, longitude: Double) throws -> Cube {
    guard !latitude.isInfinite, !longitude.isInfinite else {
      throw SQLError(.numericValueOutOfRange, "input is out of range")
    }
    let north = latitude * radiansPerDegree
    let east = longitude * radiansPerDegree
    let fromAxis = radius * cos(north)
    let place = try Cube(first: [fromAxis * cos(east), fromAxis * sin(east), radius * sin(north)], second: nil)
    guard abs(place.distance(to: try Cube(sides: [])) / radius - 1) < surfaceTolerance else {
      var error = SQLError(
        .checkViolation, "value for domain \(domainName) violates check constraint \"\(surfaceCheck)\"")
      error.constraint = surfaceCheck
      throw error
    }
    return place
  }

  /// The haversine formula. Each point has the longitude and then the latitude, in degrees.
  private static func miles(_ a: PlanePoint, _ b: PlanePoint) -> Double {
    let turn = 2 * Double.pi
    func radians(_ degrees: Double) -> Double { degrees / 360 * turn }
    let eastward = abs(radians(a.x) - radians(b.x))
    let across: Double = sin((eastward > Double.pi ? turn - eastward : eastward) / 2)
    let along: Double = sin(abs(radians(a.y) - radians(b.y)) / 2)
    let scale: Double = cos(radians(a.y)) * cos(radians(b.y))
    let sine: Double = (along * along + scale * across * across).squareRoot()
    return 2 * radiusInMiles * asin(sine > 1 ? 1 : sine)
  }
}
