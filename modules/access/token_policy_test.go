package access

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/assert"
)

func TestWhatATokenPolicyDemands(t *testing.T) {
	type values = object.Values
	now, _ := expirySeconds("2030-01-01")
	const day = "max-lifetime=86400"
	unlimited := values{"expire": never, "privsep": "0"}
	for _, c := range []struct {
		policy     string
		have, want values
		demand     string
	}{
		{"", nil, unlimited, ""},
		{"require-expiry=1", nil, values{}, "an expiry"},
		{"require-expiry=1", unlimited, values{"expire": never, "comment": "new"}, ""},
		{day, nil, values{}, "an expiry no later than 2030-01-02"},
		{day, nil, values{"expire": "2030-01-02"}, ""},
		{day, nil, values{"expire": "2030-01-03"}, "an expiry no later than 2030-01-02"},
		{day + ",default-to-max-lifetime=1", nil, values{}, ""},
		{"disallow-expiry-extension=1", values{"expire": "2030-01-02"}, values{"expire": never}, "that the token still expires on 2030-01-02"},
		{"disallow-expiry-extension=1", unlimited, values{"expire": "2030-01-02"}, ""},
		{"require-privilege-separation=1", nil, unlimited, "privilege separation"},
		{"require-privilege-separation=1", unlimited, values{"privsep": "0", "comment": "new"}, ""},
	} {
		step := reconcile.Step{Action: module.Create, Have: c.have, Want: object.Object{Values: c.want}}
		if c.have != nil {
			step.Action, step.Diffs = module.Update, object.FieldsOf[tokenArgs]().Diff(c.have, c.want)
		}
		demand, _ := tokenPolicyDemands(c.policy, step, now)
		assert.Equal(t, c.demand, demand, "%+v", c)
	}
}
