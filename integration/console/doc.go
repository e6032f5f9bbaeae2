// Package console tests klamm console against running nodes, over HTTP and in headless
// Chromium. The tests need the build tag integration.
//
// With KLAMM_SCREENSHOTS set to a directory, TestPagesInChromium also saves every page there,
// light and dark.
package console
