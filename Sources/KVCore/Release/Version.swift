/// The version number of this release. packaging/debian/rules refuses to build a package with a different number.
package enum Version {
  package static let current = "0.16.0"
}
