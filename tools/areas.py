#!/usr/bin/env python3
"""Makes the table of which area codes and calling codes lie where, from the data of Google's libphonenumber.

    make areas                fails if the table is another one
    make areas ARGS=--write   writes it

For a newer table, pin a newer package in tools/areas.txt.
"""

import re
import sys
from collections import defaultdict
from importlib.metadata import version
from pathlib import Path

import phonenumbers
from phonenumbers.geodata import GEOCODE_DATA

HEAD = """\
# Which area codes of North America and calling codes of other countries lie where. A code that is shared stands at each of its places;
# codes that belong to no place (toll-free, 5xx, 700, 900) stand at none. Made by tools/areas.py, not by hand.
# Source: phonenumbers {version}, the data of Google's libphonenumber, Apache-2.0.
"""

STATES = """
Alabama AL, Alaska AK, Arizona AZ, Arkansas AR, California CA, Colorado CO, Connecticut CT, Delaware DE, Washington D.C. DC, Florida FL,
Georgia GA, Hawaii HI, Idaho ID, Illinois IL, Indiana IN, Iowa IA, Kansas KS, Kentucky KY, Louisiana LA, Maine ME, Maryland MD,
Massachusetts MA, Michigan MI, Minnesota MN, Mississippi MS, Missouri MO, Montana MT, Nebraska NE, Nevada NV, New Hampshire NH,
New Jersey NJ, New Mexico NM, New York NY, North Carolina NC, North Dakota ND, Ohio OH, Oklahoma OK, Oregon OR, Pennsylvania PA,
Rhode Island RI, South Carolina SC, South Dakota SD, Tennessee TN, Texas TX, Utah UT, Vermont VT, Virginia VA, Washington State WA,
West Virginia WV, Wisconsin WI, Wyoming WY,
Alberta AB, British Columbia BC, British Colombia BC, Manitoba MB, New Brunswick NB, Newfoundland and Labrador NL, Nova Scotia NS,
Northwest Territories NT, Nunavut NU, Ontario ON, Prince Edward Island PE, Quebec QC, Saskatchewan SK, Yukon YT
"""
STATES = dict(state.strip().rsplit(" ", 1) for state in STATES.split(","))

# Territories of the United States, whose national registry takes their numbers. In the source they are countries.
TERRITORIES = {"AS", "GU", "MP", "PR", "VI"}

# Area codes in service that the source does not have yet. Each shares its region with an older one: 440, 716, 313, 309 and 507.
NEWER = {436: "US-OH", 624: "US-NY", 679: "US-MI", 861: "US-IL", 924: "US-MN"}

# Whose numbers are given out by another country, under its code and in its plan.
IN_PLAN_OF = {
    "AX": "FI", "BL": "GP", "CC": "AU", "CX": "AU", "GG": "GB", "IM": "GB", "JE": "GB", "MF": "GP", "SJ": "NO", "TA": "SH", "VA": "IT", "YT": "RE",
}


def country(area_code: int) -> str | None:
    """The one country in which geographic numbers of this area code are valid."""
    regions = set()
    for region in phonenumbers.COUNTRY_CODE_TO_REGION_CODE[1]:
        metadata = phonenumbers.PhoneMetadata.metadata_for_region(region)
        for line in (metadata.fixed_line, metadata.mobile):
            # Patterns of large countries hardly look beyond the area code; those of small ones do, and have one or a few codes.
            numbers = [f"{area_code}{rest}" for rest in ("2345678", "4441234", "5554321", "7654321", "9876543")]
            numbers += [number for number in [line.example_number or ""] if number.startswith(str(area_code))]
            if any(re.fullmatch(line.national_number_pattern or "$", number) for number in numbers):
                regions.add(region)
    if len(regions) > 1:
        raise ValueError(f"{area_code} is valid in {sorted(regions)}")
    return regions.pop() if regions else None


def states(area_code: int) -> set[str]:
    """The states or provinces that an area code is for."""
    prefix = f"1{area_code}"
    if prefix in GEOCODE_DATA:
        name = GEOCODE_DATA[prefix]["en"]
        city = re.search(r", ([A-Z]{2})$", name)
        return {city[1]} if city else {STATES[state] for state in name.split("/")}
    # Only its exchanges are named, each by its town.
    names = {place.get("en", "") for number, place in GEOCODE_DATA.items() if number.startswith(prefix)}
    return {found[1] for name in names if (found := re.search(r", ([A-Z]{2})$", name))}


def table() -> str:
    places = defaultdict(list)
    for area_code in range(200, 1000):
        where = country(area_code)
        if area_code in NEWER:
            if where:
                raise ValueError(f"the source knows {area_code} by now: take it out of NEWER")
            places[NEWER[area_code]].append(f"{area_code}")
        if where in TERRITORIES:
            places[f"US-{where}"].append(f"{area_code}")
        elif where in {"US", "CA"}:
            for state in states(area_code) or {None}:
                places[f"{where}-{state}" if state else where].append(f"{area_code}")
        elif where:
            places[where].append(f"{area_code}")
    for code, regions in sorted(phonenumbers.COUNTRY_CODE_TO_REGION_CODE.items()):
        # 001 stands for codes of no country, such as those of satellites.
        for where in sorted({IN_PLAN_OF.get(region, region) for region in regions} - {"001"}) if code != 1 else []:
            places[where].append(f"+{code}")
    lines = [f"{place} {' '.join(codes)}\n" for place, codes in sorted(places.items())]
    return HEAD.format(version=version("phonenumbers")) + "".join(lines)


def main() -> int:
    file, made = Path(sys.argv[1]), table()
    if sys.argv[2:] == ["--write"]:
        file.write_text(made)
    elif file.read_text() != made:
        print(f"{file} is not what its source says: make areas ARGS=--write writes it anew", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
