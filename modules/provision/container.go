package provision

import (
	"cmp"
	_ "embed"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed container.md
var containerDoc string

var archive = lazy.Compile(`^(?:/|[^/:]+:[^/]+/).*\.tar(?:\.(?:gz|bz2|xz|lzo|zst))?$`)

type containerArgs struct {
	Life
	Image string `hcl:"image,optional" doc:"A pveam template, OCI image, URL or volume, used at creation."`
	guestconf.Download
	guestconf.Container
}

// Traits implements traits.Declarer.
func (containerArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Guests,
		Rank:    2,
		Effects: forecast.Guests,
		Makes:   traits.Ref{Thing: traits.Guest, In: "id"},
		Needs: slices.Concat(guestNeeds, []traits.Ref{
			{Thing: traits.Path, In: `mount\.volume|lxc\.(lxc\.)?mount\.entry`, Form: traits.AbsolutePath},
		}),
		Part:   traits.BeforeStart,
		Import: traits.Import{Runbook: "guests"},
	}
}

// Validate checks the arguments against each other.
func (a containerArgs) Validate() error {
	l, err := a.declared("")
	if a.Image != "" && a.Clone != 0 {
		err = errors.Join(err, schema.At("image", errors.New("the arguments \"image\" and \"clone\" cannot be used together. Remove one of them")))
	}
	if a.Image != "" && !strings.Contains(a.Image, "://") && l.downloads == nil && err == nil && !archive.MatchString(a.Image) {
		err = errors.Join(err, schema.At("image", errors.New("image must be a tar archive on a storage, such as "+
			"local:vztmpl/debian.tar.zst; a name that pveam lists; a URL; or an OCI image, as docker://NAME:TAG")))
	}
	return errors.Join(err, a.validate(a.Name))
}

// ValidateTask checks the task's name where it is that of the guest.
func (a containerArgs) ValidateTask(task string) error { return a.checkTaskName(a.Name, task) }

func (a containerArgs) declared(task string) (l *lifecycle, err error) {
	l = &lifecycle{Life: a.Life, kind: guest.CT, name: cmp.Or(a.Name, task), named: a.Name != "", image: a.Image, restore: a.restoring()}
	if !l.staysNameless() {
		a.Name = l.name
	}
	_, wrong := l.addDownload("", ostemplate, "vztmpl", a.Image, a.Download)
	l.want, err = a.Want()
	l.initial = []initialVolume{{image: a.Image, checksum: a.Checksum}}
	l.root = rootCredentials{secret: a.Password, lines: l.want.RootKeys(), hasKeys: a.SSHKeys != nil}
	return l, errors.Join(wrong, err)
}

func containerModule() module.Module {
	return defineGuest[containerArgs](guest.CT, module.Spec{Name: "container", Summary: "Create and configure an LXC container or its template", Doc: containerDoc})
}
