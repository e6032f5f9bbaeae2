// Package install tests what make dist and go install produce, as a user would install it.
// The tests need root for their namespaces, and run only in make soak.
//
// No container engine is involved. container_test.go unpacks the image and runs its entry
// point as its user, in a network namespace and with the image as the root directory. The
// Compose and Helm tests start such containers from the configuration that docker-compose
// and helm render.
package install
