#!/bin/sh
# Prints the shortest help from which a manual can be made.
printf 'A program.\n\nUsage:\n  tiercel\n'
