package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/spf13/pflag"
)

// runOptions are the flags of the commands that plan or run.
type runOptions struct {
	controller.Request
	site    siteOptions
	network networkOptions
	split   controller.Split
}

// request completes the request with the flags that all commands share.
func (o runOptions) request(a *app) controller.Request {
	r, site := o.Request, o.site.request(a)
	r.Files, r.Vars, r.VarFiles, r.Lab = site.Files, site.Vars, site.VarFiles, o.network.lab
	return r
}

func (o *runOptions) flags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	o.argFlag(f)
	clusterFlag(f, &o.split.Clusters)
	o.limitFlag(f)
	o.onlyFlag(f)
	acceptFlag(f, &o.Accept)
	f.StringSliceVar(&o.Tags, "tags", nil, "select only tasks that have one of these `TAGS`")
	f.StringSliceVar(&o.SkipTags, "skip-tags", nil, "skip tasks that have one of these `TAGS`")
	f.IntVar(&o.Parallelism, "parallelism", 32, "maximum number of hosts to work on in parallel")
}

func (o *runOptions) argFlag(f *pflag.FlagSet) {
	f.StringArrayVar(&o.Arguments, "arg", nil, "set an argument of the runbook: `NAME=VALUE`; can be repeated")
}

func (o *runOptions) onlyFlag(f *pflag.FlagSet) {
	f.StringArrayVar(&o.Only, "only", nil, "select only this `TASK` or 'TASK[KEY]', and the tasks that it refers to; can be repeated")
}

func (o *runOptions) limitFlag(f *pflag.FlagSet) {
	f.StringSliceVar(&o.Limit, "limit", nil, "select only these `HOSTS`: names, groups, clusters or patterns such as 'pve*', separated by commas")
}

// arguments sorts "RUNBOOK", "PATH" and "RUNBOOK PATH…" apart: what exists as a file or folder is a path.
func (o *runOptions) arguments(a *app, args []string) error {
	o.site.paths = nil
	if a.startsWithRunbook(args) {
		o.Runbook, args = args[0], args[1:]
	}
	for _, arg := range args {
		switch {
		case exists(arg):
			o.site.paths = append(o.site.paths, arg)
		case o.Runbook == "" && !looksLikePath(arg) && (!strings.Contains(arg, ".") || a.startsWithLibrary(arg, args)):
			o.Runbook = arg
		default:
			return invalid("%s: no such file or folder\n"+
				"Check the path. To save a plan: pxrun plan --out FILE. To write a first site: pxrun init", arg)
		}
	}
	return nil
}

// optional is the one argument that a command may have.
func optional(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// offerRunbooks adds the commands to type to the error that no runbook was named.
func (a *app) offerRunbooks(err error, o runOptions) error {
	if several, ok := errors.AsType[*controller.AmbiguousError](err); ok {
		return invalid("%w:%s", several, a.commandsWith(several.Runbooks, o))
	}
	if errors.Is(err, controller.ErrNoRunbook) {
		builtIn := []string{"health_check", "rolling_upgrade"}
		return invalid("%w; specify a built-in runbook (pxrun runbooks lists them all):%s", err, a.commandsWith(builtIn, o))
	}
	return err
}

// commandsWith are the commands to type for each of some runbooks.
func (a *app) commandsWith(names []string, o runOptions) string {
	const most = 8
	files := ""
	for _, p := range append(slices.Clone(o.site.paths), a.global.inventory...) {
		files += " -i " + shellescape.Quote(p)
	}
	if len(o.split.Clusters) > 0 {
		files += " --cluster " + shellescape.Quote(strings.Join(o.split.Clusters, ","))
	}
	if len(o.Limit) > 0 {
		files += " --limit " + shellescape.Quote(strings.Join(o.Limit, ","))
	}
	if len(o.Tags) > 0 {
		files += " --tags " + shellescape.Quote(strings.Join(o.Tags, ","))
	}
	if len(o.SkipTags) > 0 {
		files += " --skip-tags " + shellescape.Quote(strings.Join(o.SkipTags, ","))
	}
	for _, selector := range o.Only {
		files += " --only " + shellescape.Quote(selector)
	}
	if o.network.lab {
		files += " --lab"
	}
	files += a.stateFlag()
	text := ""
	for i, name := range names {
		if i == most {
			return text + fmt.Sprintf("\n  and %d more: %s", len(names)-i, list(names[i:]))
		}
		text += fmt.Sprintf("\n  pxrun %s %s%s", a.command, name, files)
	}
	return text
}

// list joins names for a sentence.
func list(names []string) string { return strings.Join(names, ", ") }
