// Package jobview prints background jobs and follows their progress, for the commands that list or start them.
package jobview
