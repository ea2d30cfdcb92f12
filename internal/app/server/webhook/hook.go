package webhook

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// The actions of a hook.
const (
	ActionPlan  = "plan"
	ActionApply = "apply"
)

// Hook is what the operator allows a push to do to one site.
type Hook struct {
	Site       string `json:"site"`
	Action     string `json:"action" doc:"plan or apply."`
	Runbook    string `json:"runbook"`
	Cluster    string `json:"cluster,omitempty"`
	SecretFile string `json:"-"`
}

// syntax is the form that ParseHook reads.
const syntax = "site=NAME,runbook=NAME,secret-file=FILE[,action=plan|apply][,cluster=NAME]"

// ParseHook reads a hook. The runbook is required, so that the repository does not choose it.
func ParseHook(text string) (Hook, error) {
	h := Hook{Action: ActionPlan}
	unset := map[string]*string{"site": &h.Site, "runbook": &h.Runbook, "secret-file": &h.SecretFile, "action": &h.Action, "cluster": &h.Cluster}
	for setting := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(setting, "=")
		if unset[key] == nil || value == "" {
			return h, fmt.Errorf("setting %q is unknown, repeated or empty: use %s", key, syntax)
		}
		*unset[key] = value
		delete(unset, key)
	}
	switch {
	case h.Site == "" || h.Runbook == "" || h.SecretFile == "":
		return h, errors.New("the settings site, runbook and secret-file are required: use " + syntax)
	case h.Action != ActionPlan && h.Action != ActionApply:
		return h, fmt.Errorf("invalid action %q: use \"plan\" or \"apply\"", h.Action)
	}
	return h, nil
}

// check finds mistyped names. A site that does not load passes: the next push may repair it.
func (h Hook) check(site fleet.Site) error {
	switch {
	case site.Error != "":
	case !slices.ContainsFunc(site.Runbooks, func(r fleet.Runbook) bool { return r.Name == h.Runbook }):
		return fmt.Errorf("the site has no runbook %q", h.Runbook)
	case h.Cluster != "" && !slices.Contains(site.Clusters, h.Cluster):
		return fmt.Errorf("the site has no cluster %q", h.Cluster)
	}
	_, err := readSecret(h.SecretFile)
	return err
}
