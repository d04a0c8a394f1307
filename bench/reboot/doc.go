// Command reboot measures how long writes stall while a host is rebooted under maintenance (bench/README.md "A reboot
// under maintenance"). It imports tools/procs. Read main.go.
package main
