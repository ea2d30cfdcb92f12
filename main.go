// Command pxrun runs declarative runbooks against Proxmox VE clusters.
package main

import (
	"os"
	_ "time/tzdata" // windows name time zones, and small machines have no list of them

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/memory"
)

func main() {
	if os.Getenv("GOGC") == "" {
		memory.Tune(os.Args[1:])
	}
	os.Exit(cli.Main(os.Args[1:], cli.SystemStreams()))
}
