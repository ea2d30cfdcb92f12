// Command pxrun runs declarative runbooks against Proxmox VE clusters.
package main

import (
	"os"
	_ "time/tzdata" // windows name time zones, and small machines have no list of them

	"github.com/pxrun/pxrun/cli"
)

func main() {
	if os.Getenv("GOGC") == "" {
		tuneCollector(os.Args[1:])
	}
	os.Exit(cli.Main(os.Args[1:], cli.SystemStreams()))
}
