package provision

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhichIDsTheDatacenterAllows(t *testing.T) {
	assert.Empty(t, parseIDRule("lower=200,upper=300,unique=1").forbids(100), "without enforce")
	assert.Empty(t, parseIDRule("enforce=1").forbids(999_999))
	assert.Contains(t, parseIDRule("enforce=1").forbids(1_000_000), "only the IDs 100 to 999999")

	rule := parseIDRule("enforce=1,lower=200,unique=1,upper=300")
	rule.used = parseUsedIDs("201\nwhat\n230-220\n290-299\n")
	for id, allowed := range map[int]bool{199: false, 200: true, 201: false, 225: true, 289: true, 290: false, 299: false, 300: false} {
		assert.Equal(t, allowed, rule.forbids(id) == "", id)
	}
	assert.Equal(t, 288, rule.highest(func(id int) bool { return id == 289 }))
	assert.Zero(t, rule.highest(func(id int) bool { return id != 201 }))
}
