// Package upgrade tests that clusters and directories of the last release work with
// this build. scripts/released builds that release from the git history. The tests
// carry the build tag integration.
package upgrade
