name: python
description: Installs the Python of .python-version from conda-forge. The builds of setup-python need Ubuntu's libraries.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # The virtual environment keeps the other programs of conda-forge, such as openssl, out of PATH.
    - shell: bash
      run: |
        micromamba create --yes --quiet --prefix /opt/conda-python --override-channels --channel conda-forge \
          "python=$(cat .python-version)"
        /opt/conda-python/bin/python -m venv /opt/python
        echo /opt/python/bin >>"$GITHUB_PATH"
