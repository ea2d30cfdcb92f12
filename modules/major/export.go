package major

import (
	"github.com/pxrun/pxrun/internal/pve/major"
)

// Surveys are those that major_check runs on a node of Proxmox VE 8. A snapshot records their findings.
func Surveys() []major.Survey { return surveys() }
