// Package tools holds the commands that test and describe the program: bench, sim and version.
package tools
