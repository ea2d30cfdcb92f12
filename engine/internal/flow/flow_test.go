package flow

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDecide(t *testing.T) {
	outer, inner, cleaning := &Block{Rescues: true}, &Block{Rescues: true}, &Block{}
	body, rescue, always := Frame{outer, Body}, Frame{outer, Rescue}, Frame{outer, Always}
	at := func(p ...Frame) []Failure { return []Failure{{p, Place(p).Rescuer()}} }
	for name, c := range map[string]struct {
		failures []Failure
		task     Place
		want     Verdict
	}{
		"rescue without a failure":           {nil, Place{rescue}, Unneeded},
		"rest of the body":                   {at(body), Place{body}, Bypassed},
		"rescue":                             {at(body), Place{rescue}, Runs},
		"always after a failed rescue":       {at(rescue), Place{always}, Runs},
		"rest of always":                     {at(always), Place{always}, Bypassed},
		"always of a block that never began": {at(body), Place{body, {inner, Always}}, Bypassed},
		"after an inner rescue":              {at(body, Frame{inner, Body}), Place{body}, Runs},
		"outer rescue after an inner one":    {at(body, Frame{inner, Body}), Place{rescue}, Unneeded},
		"outer rescue after a failed one":    {at(body, Frame{inner, Rescue}), Place{rescue}, Runs},
		"after an inner always":              {at(body, Frame{cleaning, Body}), Place{body}, Bypassed},
		"a failure that cannot be rescued":   {[]Failure{{Place: Place{body}}}, Place{rescue}, Bypassed},
		"after the block":                    {at(rescue), nil, Runs},
	} {
		assert.Equal(t, c.want, Decide(c.task, c.failures), name)
	}
}
