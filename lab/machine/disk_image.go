package machine

import (
	"context"
	"maps"

	"github.com/pxrun/pxrun/lab/vfs"
)

// RestoredPhase is reported when a rollback has replaced the machine's packages.
const RestoredPhase = "disk:restored"

// DiskImage is a snapshot of a machine's root file system, with its package database.
type DiskImage struct {
	files               vfs.Image
	installed, residual map[string]Package
	held                map[string]bool
	unready             map[string]string
	torn                bool
}

// SaveDisk takes a snapshot.
func (m *Machine) SaveDisk() DiskImage {
	files, p := m.disk.Save(), &m.packages
	p.mu.Lock()
	defer p.mu.Unlock()
	return DiskImage{files, maps.Clone(p.installed), maps.Clone(p.residual), maps.Clone(p.held), maps.Clone(p.unready), p.torn.Load()}
}

// RestoreDisk rolls a machine back while it is off. Units and programs that were added since stay.
func (m *Machine) RestoreDisk(ctx context.Context, image DiskImage) error {
	m.disk.Restore(image.files)
	p := &m.packages
	p.mu.Lock()
	p.installed, p.residual, p.held, p.unready = maps.Clone(image.installed), maps.Clone(image.residual), maps.Clone(image.held), maps.Clone(image.unready)
	p.torn.Store(image.torn)
	p.mu.Unlock()
	return m.atPhase(ctx, RestoredPhase, "")
}
