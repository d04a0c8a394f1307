// Package reference builds the previous release from the Git history, so that tests can run the program that users
// have, and not an imitation of it.
//
// Its own tests enforce the compatibility promise for the catalog: at the cluster version of that release, both
// catalogs must compute the same result and the same rows from every log. The logs are those that the catalog's tests
// and the simulator have recorded (messages/commandlog). `make reference` records and compares them.
//
// Read first: release.go, compare_test.go. docs/howto/format.md says what to do about a difference.
package reference
