package provision

import (
	"cmp"
	_ "embed"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/schema"
)

//go:embed container.md
var containerDoc string

var archive = lazy.Compile(`^(?:/|[^/:]+:[^/]+/).*\.tar(?:\.(?:gz|bz2|xz|lzo|zst))?$`)

type containerArgs struct {
	Life
	Image string `hcl:"image,optional" doc:"The archive to create it from, such as local:vztmpl/debian.tar.zst. It is not used afterwards."`
	guestconf.Container
}

// Validate checks the arguments against each other.
func (a containerArgs) Validate() error {
	_, err := a.Want()
	if a.Image != "" && a.Clone != 0 {
		err = errors.Join(err, schema.At("image", errors.New("a container comes from an image or from a clone. Remove one of them")))
	}
	if a.Image != "" && !archive.MatchString(a.Image) {
		err = errors.Join(err, schema.At("image", errors.New("it must be a tar archive on a storage, such as "+
			"local:vztmpl/debian.tar.zst. Fetch a URL with an image task")))
	}
	return errors.Join(err, a.validate(a.Name))
}

func (a containerArgs) declared(task string) (l *lifecycle, err error) {
	l = &lifecycle{Life: a.Life, kind: guest.CT, name: cmp.Or(a.Name, task), named: a.Name != "", image: a.Image}
	if !l.staysNameless() {
		a.Name = l.name
	}
	l.want, err = a.Want()
	return l, err
}

func containerModule() module.Module {
	return defineGuest[containerArgs](guest.CT, module.Spec{Name: "container", Summary: "Declare a container or its template", Doc: containerDoc})
}
