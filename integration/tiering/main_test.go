//go:build integration

package tiering

import (
	"os"
	"testing"

	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestMain(m *testing.M) { os.Exit(remotetest.Main(m)) }
