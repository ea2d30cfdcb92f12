package suggest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandsGetTheFlagsThatTheyTake(t *testing.T) {
	const site = ` -i '/ann'"'"'s site' -i /b/.x.hcl --var-file /v --state-dir /s`
	const all = site + " --var a=... --cluster prod"
	expand := strings.NewReplacer("<site>", site, "<all>", all, "<run>", "01K9ZZZZZZZZZZZZZZZZZZZZZZ").Replace
	for text, want := range map[string]string{
		"roll back: pxrun apply rollback. Then":         "roll back: pxrun apply rollback<all>. Then",
		"pxrun resume, or pxrun plan x --limit a,b; or": "pxrun resume<site>, or pxrun plan x --limit a,b<all>; or",
		`(pxrun apply x --arg 'a=["b --cluster c"]')`:   `(pxrun apply x --arg 'a=["b --cluster c"]'<all>)`,
		"pxrun status --cluster test":                   "pxrun status --cluster test<site> --var a=...",
		"pxrun release <run> reverts":                   "pxrun release <run><site> reverts",
		"pxrun release alpha first":                     "pxrun release<site> --var a=... alpha first",
		"run pxrun apply again":                         "run pxrun apply<all> again",
		"pxrun resume <run> -i /shared":                 "pxrun resume <run> -i /shared --var-file /v",
	} {
		assert.Equal(t, expand(want), Complete(expand(text), all))
		assert.Equal(t, expand(want), Complete(expand(want), all))
	}
	for _, text := range []string{"pxrun runs on pve1", "pxrun plans it", "pxrun plan --out", "pxrun apply a.plan", "pxrun explain zfs"} {
		assert.Equal(t, text, Complete(text, all))
	}
}

func TestCommandsKeepRestrictions(t *testing.T) {
	for text, added := range map[string]string{
		"pxrun apply rolling_upgrade":                  " --limit a,b --arg 'hold=x y'",
		"pxrun apply rolling_upgrade --arg 'hold=[]'":  " --limit a,b",
		"To reboot: pxrun apply rolling_reboot":        " --limit a,b",
		"pxrun apply rolling_reboot --limit a":         "",
		"without --limit: pxrun apply rolling_restart": "",
		"pxrun apply cluster_start":                    "",
	} {
		restrict := func(text string) string { return Restrict(text, []string{"a", "b"}, []string{"hold=old", "hold=x y"}) }
		assert.Equal(t, text+added+".", restrict(text+"."))
		assert.Equal(t, text+added, restrict(restrict(text)))
	}
}
