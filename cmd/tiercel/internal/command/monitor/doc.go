// Package monitor holds the commands that show the state of the cluster, its workers and its jobs.
package monitor
