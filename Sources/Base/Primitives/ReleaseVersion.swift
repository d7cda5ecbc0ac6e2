/// The version of this release of FileStore, which the programs print and the nodes report.
package let releaseVersion = "1.3.0"
