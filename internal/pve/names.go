package pve

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var nodeName = lazy.Compile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$`)

// CheckNodeName says what is wrong with the name of a node.
func CheckNodeName(name string) error {
	switch {
	case !nodeName.MatchString(name):
		return fmt.Errorf("%q is not a valid node name: only letters, digits and hyphens are allowed, and it must not start or end with a hyphen", name)
	case len(name) > 63:
		return fmt.Errorf("%q is not a valid node name: it is longer than 63 characters", name)
	}
	return nil
}

// CheckClusterName says what is wrong with the name of a cluster. It cannot be changed later.
func CheckClusterName(name string) error {
	switch {
	case !nodeName.MatchString(name):
		return fmt.Errorf("%q is not a valid cluster name: only letters, digits and hyphens are allowed, and it must not start or end with a hyphen", name)
	case len(name) > 15:
		return fmt.Errorf("%q is not a valid cluster name: it has %d characters, Proxmox VE allows 15", name, len(name))
	}
	return nil
}
