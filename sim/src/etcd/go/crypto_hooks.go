// Added to the package from which all of Go's cryptography reads its randomness.

package sysrand

import "runtime"

func simRead(buffer []byte) { runtime.SimFill(buffer) }
