package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/members"
)

func TestUnreadOptionsAreNotTakenForUnset(t *testing.T) {
	canned.Table{
		"read":   {Given: canned.Read("datacenter", "keyboard: de\n"), Plans: canned.Nothing},
		"unread": {Given: canned.Unread("datacenter"), Refused: "on which /etc/pve is readable"},
	}.Run(t, datacenter(), `keyboard = "de"`)
}

func TestAnOptionNeedsAllItsParts(t *testing.T) {
	for value, want := range map[string]string{"latitude=1,longitude=2": "", "latitude=1": "without the required property longitude"} {
		testkit.Refused(t, unsupported(&members.View{}, []pve.DatacenterDiff{{Option: "location", Want: value}}), want)
	}
}
