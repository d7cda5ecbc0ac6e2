import FSAdmin
import Testing

@Suite struct StringFormattingTests {
  @Test func numbersAreFormatted() {
    #expect(String(printf: "%.1f %% of %06ld", 0.25, 42) == "0.2 % of 000042")
    #expect(String(printf: "%.766e", 1.0) == "1." + String(repeating: "0", count: 766) + "e+00")
  }

  @Test func onlyTheEndsAreTrimmed() {
    #expect(["", " \r\n", "\t a b\r\n", "\u{200B}é\u{A0}"].map(\.trimmed) == ["", "", "a b", "é"])
  }
}
