package lab

import (
	"context"

	"github.com/pxrun/pxrun/lab/hardware"
)

// AddBridgePort gives a node a NIC in use whose name is not pinned.
func (l *Lab) AddBridgePort(node, name string) error {
	s, err := l.startupOf(node)
	if err != nil {
		return err
	}
	return s.AddBridgePort(name)
}

// AddDriver gives a node a DKMS module that builds for every kernel. With headers, new kernels come with theirs.
func (l *Lab) AddDriver(ctx context.Context, node, name string, headers bool) error {
	s, err := l.startupOf(node)
	if err != nil {
		return err
	}
	return s.InstallDriver(ctx, name, headers)
}

func (l *Lab) startupOf(node string) (*hardware.Startup, error) {
	h := l.net.host(node)
	if h == nil || h.startup == nil {
		return nil, notANode(node)
	}
	return h.startup, nil
}
