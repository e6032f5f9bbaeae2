//go:build integration

package backup

import (
	"os"
	"testing"

	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestMain(m *testing.M) { os.Exit(remotetest.Main(m)) }
