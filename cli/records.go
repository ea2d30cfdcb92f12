package cli

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/spf13/pflag"
)

// recordFlags are the flags of commands that, with -i, also read the records on the nodes.
func (o *runOptions) recordFlags(f *pflag.FlagSet) {
	o.site.flags(f)
	f.BoolVar(&o.network.lab, "lab", false, "with -i: look for runs in the site's running lab (pxrun lab up), not on its real hosts")
}

// runs is the state folder's store, with what the nodes of the site in -i have of the run that word names; "" for all.
func (a *app) runs(ctx context.Context, o runOptions, word string) (*journal.Store, error) {
	return a.controller(o.network).FetchRuns(ctx, o.request(a), word)
}
