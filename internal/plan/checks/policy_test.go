package checks_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
)

func TestAnAcceptanceCoversOneSubjectAndNothingWorse(t *testing.T) {
	pool := func(node string, lost int) checks.Problem {
		return checks.Problem{Check: "zfs", Node: node, Subject: "tank", Level: lost}
	}
	full := checks.Problem{Check: "disk", Node: "pve1", Subject: "/var/lib/vz", Level: 2}
	crash := checks.Problem{Check: "crash", Node: "pve1", Subject: "vm104", At: "T1"}
	link := checks.Problem{Check: "links", Node: "pve5", Subject: "0", Causes: []checks.Problem{{Check: checks.Offline, Node: "pve5"}}}
	for _, c := range []struct {
		name    string
		problem checks.Problem
		want    bool
	}{
		{"zfs:pve2:tank", pool("pve2", 1), true},
		{"zfs:pve2:tank", pool("pve3", 1), false},
		{"zfs:pve2:tank", pool("pve2", 2), false},
		{"zfs:pve2:tank+2", pool("pve2", 1), true},
		{"zfs:pve2:tank+2", pool("pve2", 3), false},
		{"zfs:pve2", pool("pve2", 1), false},
		{"*", pool("pve2", 1), false},
		{"*:pve2:tank", pool("pve2", 1), false},
		{"disk:*", full, true},
		{"disk:*:/var/lib/vz", full, false},
		{"disk:*:/var/lib/vz+critical", full, true},
		{"crash:pve1:vm104", crash, true},
		{"crash:pve1:vm104@T1", crash, true},
		{"crash:pve1:vm104@T2", crash, false},
		{"offline:pve5", link, true},
		{"offline:pve4", link, false},
		{"ceph_stop:pve1", checks.Problem{Check: "ceph_stop", Node: "pve1"}, false},
		{"*", checks.Problem{Check: "unlisted"}, false},
	} {
		if got := checks.PolicyOf(checks.FromFlags([]string{c.name}), "").Allows(c.problem); got != c.want {
			t.Errorf("%s accepts %s: %t, want %t", c.name, c.problem.Name(), got, c.want)
		}
	}
}

func TestAnAcceptanceIsLimitedToItsDaysAndCluster(t *testing.T) {
	all := []checks.Acceptance{{Name: "qdevice", Until: "2027-02-01", Cluster: "oslo"}}
	evening := time.Date(2027, time.February, 1, 23, 30, 0, 0, time.Local)
	allows := func(now time.Time, cluster string) bool {
		return checks.PolicyOf(checks.InForce(all, now), cluster).Allows(checks.Problem{Check: "qdevice"})
	}
	if !allows(evening, "oslo") {
		t.Error("it does not apply on its last day")
	}
	if allows(evening.Add(time.Hour), "oslo") || allows(evening, "rome") {
		t.Error("it applies after its last day, or to another cluster")
	}
}

func TestANameThatCanAcceptNothingIsRefused(t *testing.T) {
	for name, want := range map[string]string{
		"":                     "is empty",
		"lnks:pve2:1":          `did you mean "links"`,
		"links":                "without a subject",
		"zfs:*":                "wildcard cannot",
		"zf*":                  "matches no check",
		"ceph_stop:pve1":       "cannot be accepted",
		"disk:pve1:/+worse":    "unknown level",
		"qdevice,links:pve1:1": "one name at a time",
	} {
		if err := checks.Validate(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", name, err, want)
		}
	}
	for _, name := range []string{"qdevice", "links:*", "*:pve2:*", "zfs:pve2:tank+2", "certificate:pve1+expired"} {
		if err := checks.Validate(name); err != nil {
			t.Error(err)
		}
	}
}
