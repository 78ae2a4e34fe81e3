import { language } from "../preferences";
import { en } from "./en";
import { zh } from "./zh";

/** All words of the page. The Chinese catalog has the type of the English one, so a missing entry fails the type check. */
export const t = language === "en" ? en : zh;
