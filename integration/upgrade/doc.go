// Package upgrade tests that clusters and directories of each release work with
// this build. scripts/released builds the releases from the git history. The tests
// carry the build tag integration.
package upgrade
