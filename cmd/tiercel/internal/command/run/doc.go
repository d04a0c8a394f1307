// Package run holds the commands that run nodes: server, init and dev.
package run
