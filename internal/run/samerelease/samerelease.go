// Package samerelease keeps Yekbar's modules of different releases from compiling together.
//
// Go lets a program use an old module of Yekbar with a newer root module. But our modules share
// internal packages, whose meaning may change in any release. A mix that compiles could silently lose
// a check, such as that for a restored database.
//
// So each module names the constant below, and make release counts its number up. The compiler's
// error for a mix is "undefined", with a name that says what to do.
package samerelease

// UpgradeAllYekbarModulesTogether1 has no meaning but its name.
const UpgradeAllYekbarModulesTogether1 = true
