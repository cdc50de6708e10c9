/// The version number of this release. packaging/debian/rules refuses to build a package with a different number.
package enum Version {
  package static let current = "0.17.0"
  /// The only other release that may run in a cluster with this one.
  package static let previous = "0.16.0"
}
