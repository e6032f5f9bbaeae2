// Package session keeps the console's logins. It knows neither HTTP nor Kafka.
//
//	token, err := store.LogIn(ctx, address, user, password)
//	found := store.Use(ctx, token, func(ctx context.Context, account A) { ... })
//	store.LogOut(token)
//
// A session is a random token, of which the store keeps only a hash. The sessions that have logged in with the
// same name and password share one Account. They end together when its credential is refused, or cannot be
// confirmed in time. Nothing is written to disk, so all sessions end with the process.
//
// Goroutines: two for each account, which Close waits for. No call to an Account is made under a lock.
//
// Start reading at store.go. failures.go limits the guessing of passwords.
package session
