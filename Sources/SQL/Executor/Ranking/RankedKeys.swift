import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables
import FSVectors

/// Supplies the keys of an approximate index's rows by ascending lower bound of their distance, until the sort above has enough
/// (`RankingCutoff`). This is the multi-step search of Seidl and Kriegel, as in `NearestKeys`.
///
///     starting ─┬─► supplying ◄──► another pass over the codes, for the next and eight times as many candidates
///               └─► the whole table, if the sort has no limit or the codes cannot bound the distances from the query
///
/// The entries are rows of the same transactional store as the table's, so the search sees exactly the statement's snapshot.
final class RankedKeys: KeySource {
  private let ranking: Access.Ranking
  private let descriptor: IndexDescriptor
  private let operand: ScalarExpression
  /// Nil unless a sort is known to use the ranking.
  private let cutoff: RankingCutoff?
  private let context: ExecutionContext
  private var index: ResolvedLayout
  /// Nil while starting.
  private var search: CodeSearch?
  /// The sort is not consulted before the scans have read this many rows.
  private var rowsMin = 0

  private static var portionRowsMin: Int { 16 }
  /// A second pass costs far more than candidates that are never read.
  private static var firstCandidatesMin: Int { 256 }

  init(_ scan: Scan, _ ranking: Access.Ranking, _ compiler: ExpressionCompiler) throws {
    guard let used = scan.access.index else { preconditionFailure("an index provides the ranking") }
    self.ranking = ranking
    descriptor = used
    operand = try ScalarExpression(ranking.operand, compiler)
    cutoff = compiler.plans?.cutoff(for: ranking)
    context = compiler.context
    index = ResolvedLayout(scan.table, index: used)
  }

  func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) throws -> Bool {
    guard let cutoff, let count = cutoff.count, let search = try search ?? start(count: count, environment) else {
      keys.ranges = [layout.wholeRange]
      return false
    }
    // Small portions let the cutoff fall early. They grow, so that a selective filter costs few round trips.
    let missing = max(rowsMin, count) - cutoff.rowsRead
    #if PLANTED_BUGS
      if PlantedBug.rankedScanStopsEarly.isPlanted, missing <= 0 { return false }
    #endif
    let portion = min(missing > 0 ? missing : max(Self.portionRowsMin, cutoff.rowsRead / 2), Batch.sizeMax)
    let found = try search.next(portion, through: missing > 0 ? .infinity : distanceOfLastRow(cutoff))
    for key in found { keys.points.append(try layout.stateKey(of: key)) }
    cutoff.rowsRead += found.count
    return !found.isEmpty
  }

  private func distanceOfLastRow(_ cutoff: RankingCutoff) -> Double {
    context.environment.charge(work: cutoff.count ?? 0)
    return cutoff.distanceOfLastRow()
  }

  /// Returns nil if all rows have to be measured.
  private func start(count: Int, _ environment: any ExecutionEnvironment) throws -> CodeSearch? {
    guard let effort = try SearchEffort(for: descriptor, environment) else { return nil }
    let value = try operand.value()
    guard let query = ranking.format.query(value, confidence: effort.confidence, environment) else { return nil }
    rowsMin = effort.rowsMin
    let expected = Access.Ranking.rowsRead(toFind: Double(count) / ranking.selectivity) * effort.weight
    let candidates = max(Self.firstCandidatesMin, Int(min(3 * expected, 1e6)), rowsMin)
    search = CodeSearch(
      in: try index.resolve(environment), for: query, candidates: candidates, usesPrograms: context.usesKernels,
      environment)
    return search
  }

  func reset() { search = nil }
}

/// What the settings of pgvector mean for a search.
private struct SearchEffort {
  /// The least number of rows that are measured: `hnsw.ef_search`, or 40 times `ivfflat.probes`.
  let rowsMin: Int

  private static var standard: Int { 40 }
  private static var defaultLists: Double { 100 }

  /// Returns nil if the search has to be exact. As in pgvector, probing all lists asks for that.
  init?(for index: IndexDescriptor, _ environment: any ExecutionEnvironment) throws {
    guard index.method == .ivfflat else {
      rowsMin = try environment.integerSetting("hnsw.ef_search")
      return
    }
    let probes = try environment.integerSetting("ivfflat.probes")
    let lists = index.hints?.number("lists") ?? Self.defaultLists
    guard Double(probes) < lists else { return nil }
    rowsMin = Self.standard * probes
  }

  /// In standard deviations: 1.5 by default, and about 0.5 more for each factor of 4.
  var confidence: Float { max(0, 1.5 + 0.25 * (Self.logarithm(rowsMin) - Self.logarithm(Self.standard))) }

  /// About how many times as many rows are measured as by default.
  var weight: Double { (Double(rowsMin) / Double(Self.standard)).squareRoot() }

  /// Interpolates the binary logarithm linearly between powers of 2.
  private static func logarithm(_ number: Int) -> Float {
    Float(Float(number).exponent) + Float(number).significand - 1
  }
}
