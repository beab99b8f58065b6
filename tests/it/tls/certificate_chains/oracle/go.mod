module gatehouse.test/chains

go 1.26.0
