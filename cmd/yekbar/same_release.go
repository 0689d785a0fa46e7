package main

import "github.com/yekbar-go/yekbar/internal/run/samerelease"

// This line compiles only with the root module of the same release.
const _ = samerelease.UpgradeAllYekbarModulesTogether1
