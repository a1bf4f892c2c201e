package store

import (
	"fmt"
	"strconv"
	"strings"
)

// MaxClientsFile contains the value that operators want for Config.MaxClients. Apply
// ignores the file, because older versions don't know it. The leader copies its
// value to a Configure command, which all versions apply.
const MaxClientsFile = ctlDir + "/cluster/max-clients"

// ParseMaxClients parses the content of MaxClientsFile.
func ParseMaxClients(text string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < minWantedClients || n > maxWantedClients {
		return 0, fmt.Errorf("write a number from %d to %d, without separators", minWantedClients, maxWantedClients)
	}
	return n, nil
}
