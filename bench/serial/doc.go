// Package serial attributes the samples of a server's CPU profile to its actors.
//
// An actor handles one message at a time, so its processor time for a request limits the rate of such requests, however
// many cores the machine has. A profile needs no support from the server, and so also works with released programs.
// Work that an actor offloads runs on other goroutines, and does not count. Neither does time for which it is blocked.
//
// Read first: serial.go.
package serial
