package cluster

import (
	"context"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// keygen is the program corosync-keygen.
func (n *Node) keygen(_ context.Context, p *machine.Proc) int {
	path := authkeyPath
	for i, arg := range p.Args() {
		switch arg {
		case "-k", "-lk":
			if i+1 < len(p.Args()) {
				path = p.Args()[i+1]
			}
		case "-l", "-r", "-s":
		}
	}
	if p.UID != 0 {
		return pvetool.Die(p, 1, "Please run as root")
	}
	p.Println("Corosync Cluster Engine Authentication key generator.")
	p.Println("Gathering 2048 bits for key from /dev/urandom.")
	key := make([]byte, 256)
	n.m.Random(key)
	if err := put(p.View(), path, key, 0o400); err != nil {
		return pvetool.Die(p, 1, "Could not create %s: %s", path, machine.Reason(err))
	}
	p.Printf("Writing corosync key to %s.\n", path)
	return 0
}
